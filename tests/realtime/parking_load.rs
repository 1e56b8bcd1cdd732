//! The load test of the example `parking_lot`, with real processes.

use std::time::Duration;

use tokio::process::Command;

use crate::harness::line::Line;
use crate::harness::parking_lot;
use crate::harness::stage::ProcessHarness;

const TIMEOUT: Duration = Duration::from_secs(100);

/// The exit code, and the output.
async fn load(options: &str) -> (Option<i32>, String) {
    let output = Command::new(parking_lot()).arg("load").args(options.split(' ')).kill_on_drop(true).output();
    let output = tokio::time::timeout(TIMEOUT, output).await.unwrap().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// The number after a word.
fn number_after(told: &str, name: &str) -> f64 {
    told.split_whitespace().skip_while(|word| *word != name).nth(1).expect(told).parse().unwrap()
}

#[tokio::test]
async fn every_car_is_in_the_figures_and_in_the_histogram() {
    let (code, told) = load("--rate 50 --seconds 2").await;
    assert_eq!((code, number_after(&told, "passed"), number_after(&told, "errors")), (Some(0), 100.0, 0.0), "{told}");
    assert!((5.0..=50.0).contains(&number_after(&told, "achieved")), "{told}");
    let waits = ["p50", "p90", "p99", "max"].map(|name| number_after(&told, name));
    assert!(waits.is_sorted() && waits[0] > 0.0, "{told}");
    let cars = |bar: &str| bar.split_whitespace().nth_back(2).unwrap().parse::<u32>().unwrap();
    assert_eq!(told.lines().filter(|line| line.contains('│')).map(cars).sum::<u32>(), 100, "{told}");
}

#[tokio::test]
async fn refused_cars_are_errors() {
    let (code, told) = load("--rate 1000 --seconds 1 --spaces 1").await;
    assert_eq!((code, number_after(&told, "passed") + number_after(&told, "errors")), (Some(1), 1_000.0), "{told}");
    assert!(told.contains(": the lot was full"), "{told}");
}

#[tokio::test]
async fn a_stall_of_the_sender_counts_for_all_cars_that_it_delays() {
    let (mut stage, mut command) = (ProcessHarness::new(), Command::new(parking_lot()));
    command.args(["node", "larry", "--json", "--cluster", "stalled-load"]).env("UNISONO_PORT", "0");
    stage.start("larry", command).unwrap();
    stage.wait_settled("larry starts", TIMEOUT, &["larry"], 4).await.unwrap();
    stage.send_command("larry", "load 90 3").await.unwrap();
    stage.wait_until("a car is inside", TIMEOUT, |seen| !seen["larry"].cars.is_empty()).await.unwrap();
    stage.signal("larry", "STOP").await.unwrap();
    // The stall itself: 30 cars are due in it, half of them more than 500 ms before its end.
    tokio::time::sleep(Duration::from_secs(1)).await;
    stage.signal("larry", "CONT").await.unwrap();
    let answer = stage.wait_for_answer("larry", "load").await.unwrap();
    let Line::Load { waits_us, .. } = &answer else { panic!("{answer}") };
    let delayed: u64 = waits_us.iter().filter(|(us, _)| *us > 500_000).map(|(_, cars)| cars).sum();
    assert!(delayed >= 10, "{answer:?}");
}
