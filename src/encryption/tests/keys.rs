//! Keys and lists of keys as text.

use base64ct::{Base64, Encoding};

use super::*;

#[test]
fn passphrases_and_patterns_are_no_keys() {
    let parse = |bytes: &[u8]| Base64::encode_string(bytes).parse::<Key>();
    assert_eq!(parse(&[0; 32]), Err(KeyError::NotRandom));
    assert_eq!(parse(b"correct horse battery staple 12\n"), Err(KeyError::NotRandom));
    assert_eq!((parse(&[1; 31]), parse(&[1; 33])), (Err(KeyError::Format), Err(KeyError::Format)));
    assert_eq!(key(1).to_string().parse::<Key>(), Err(KeyError::Format));
    assert_ne!(Key::generate().unwrap(), Key::generate().unwrap());
    assert_eq!(key(1).id().to_string().parse(), Ok(key(1).id()));
}

#[test]
fn a_list_is_read_as_editors_save_it() {
    let [one, two] = [1, 2].map(|number| key(number).expose_base64());
    for text in [format!("{one},{two}"), format!("\u{feff}# May\r\n{one} # new\r\n\r\n\t{two}\r\n")] {
        assert_eq!(KeySet::parse(&text), Ok(vec![key(1), key(2)]));
    }
    assert_eq!(KeySet::parse("# none\n"), Err(KeyError::Empty));
    assert_eq!(KeySet::parse(&format!("{one} {one}")), Err(KeyError::SameId(key(1).id())));
    assert_eq!(KeySet::parse(&format!("{one} {}", &two[..30])), Err(KeyError::Format));
    assert_eq!(KeySet::default().with_keys((1..=5).map(key).collect()), Err(KeyError::TooMany(5)));
}
