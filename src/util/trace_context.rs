//! The W3C trace context as bytes, and the only calls of OpenTelemetry. Without the feature `opentelemetry`, nothing is
//! sampled, and all functions are empty.
//!
//! ```text
//!   trace id (16 bytes) │ span id (8 bytes) │ flags (1 byte) │ tracestate, as text of at most 512 bytes
//! ```

pub(crate) use backend::{adopt, current, is_in_trace, is_sampled, of_span, outside_any_trace};

/// What the span of a sender is to that of its receiver.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Parent,
    Link,
}

#[cfg(feature = "opentelemetry")]
mod backend {
    use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId, TraceState};
    use opentelemetry::{Context, ContextGuard};
    use tracing::Span;
    use tracing_opentelemetry::OpenTelemetrySpanExt as _;

    use super::Relation;

    /// What the W3C asks every system to pass on.
    const MAX_TRACE_STATE_BYTES: usize = 512;
    /// Of a state that is too long, the entries above this size go first.
    const MAX_SMALL_ENTRY_BYTES: usize = 128;

    /// Whether this thread is within a span, sampled or not.
    #[inline]
    pub(crate) fn is_in_trace() -> bool {
        Context::map_current(|context| context.span().span_context().is_valid())
    }

    /// Whether this thread is within a span that is sampled.
    #[inline]
    pub(crate) fn is_sampled() -> bool {
        Context::map_current(|context| context.span().span_context().is_sampled())
    }

    /// The context of the span that this thread is in.
    pub(crate) fn current() -> Option<Vec<u8>> {
        Context::map_current(|context| encode(context.span().span_context()))
    }

    /// `None` if the subscriber does not export the span.
    pub(crate) fn of_span(span: &Span) -> Option<Vec<u8>> {
        encode(span.context().span().span_context())
    }

    /// Makes a span that is related to the one with this context. `None` if the context is malformed.
    pub(crate) fn adopt(context: &[u8], relation: Relation, make_span: impl FnOnce() -> Span) -> Option<Span> {
        let sender = decode(context)?;
        let span = make_span();
        let mut parent = Context::new();
        // Only a parent tells the sampler that the trace is not wanted.
        if relation == Relation::Link && sender.is_sampled() {
            span.add_link(sender);
        } else {
            parent = parent.with_remote_span_context(sender);
        }
        // An error means that the subscriber does not export the span.
        let _ = span.set_parent(parent);
        Some(span)
    }

    /// While the result is held, new spans of this thread begin traces of their own.
    pub(crate) fn outside_any_trace() -> Option<ContextGuard> {
        Context::map_current(|context| context.has_active_span()).then(|| Context::new().attach())
    }

    fn encode(context: &SpanContext) -> Option<Vec<u8>> {
        if !context.is_valid() {
            return None;
        }
        let mut bytes = context.trace_id().to_bytes().to_vec();
        bytes.extend(context.span_id().to_bytes());
        bytes.push(context.trace_flags().to_u8());
        bytes.extend(truncate_state(&context.trace_state().header()).bytes());
        Some(bytes)
    }

    /// Drops whole entries until the rest fits: first the large ones, and then those at the end, as the W3C says.
    fn truncate_state(state: &str) -> String {
        let mut entries: Vec<_> = state.split(',').collect();
        let mut length = state.len();
        while length > MAX_TRACE_STATE_BYTES {
            let large = entries.iter().rposition(|entry| entry.len() > MAX_SMALL_ENTRY_BYTES);
            let dropped = entries.remove(large.unwrap_or(entries.len() - 1));
            length = length.saturating_sub(dropped.len() + 1);
        }
        entries.join(",")
    }

    fn decode(bytes: &[u8]) -> Option<SpanContext> {
        let (trace, rest) = bytes.split_first_chunk()?;
        let (span, rest) = rest.split_first_chunk()?;
        let (flags, state) = rest.split_first()?;
        let trace = TraceId::from_bytes(*trace);
        let state = decode_state(state).unwrap_or_default();
        let context = SpanContext::new(trace, SpanId::from_bytes(*span), TraceFlags::new(*flags), true, state);
        context.is_valid().then_some(context)
    }

    fn decode_state(bytes: &[u8]) -> Option<TraceState> {
        if bytes.len() > MAX_TRACE_STATE_BYTES {
            return None;
        }
        std::str::from_utf8(bytes).ok()?.parse().ok()
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        fn context(state: &str) -> SpanContext {
            SpanContext::new(1.into(), 2.into(), TraceFlags::SAMPLED, true, state.parse().unwrap())
        }

        #[test]
        fn the_bytes_between_nodes_stay() {
            let bytes = encode(&context("shop=7")).unwrap();
            assert_eq!(bytes, [&1_u128.to_be_bytes()[..], &2_u64.to_be_bytes(), b"\x01shop=7"].concat());
            assert_eq!(decode(&bytes), Some(context("shop=7")));
        }

        #[test]
        fn a_bad_state_is_dropped_and_the_ids_stay() {
            let ids = encode(&context("")).unwrap();
            let long = format!("a={0},b={0},c={0}", "x".repeat(200));
            for state in [long.as_bytes(), b"\xff", b"no pair"] {
                assert_eq!(decode(&[&ids, state].concat()), Some(context("")));
            }
        }

        #[test]
        fn a_long_state_loses_its_large_entries_and_then_its_last() {
            let arriving_keys = |lengths: &[usize]| {
                let entries = ('a'..).zip(lengths).map(|(key, length)| format!("{key}={}", "x".repeat(length - 2)));
                let sent = context(&Vec::from_iter(entries).join(","));
                decode(&encode(&sent).unwrap()).unwrap().trace_state().header().replace(['=', 'x', ','], "")
            };
            assert_eq!(arriving_keys(&[256, 255]), "ab");
            assert_eq!(arriving_keys(&[200, 200, 200, 10]), "abd");
            assert_eq!(arriving_keys(&[129, 128, 128, 128, 128, 10]), "bcd");
        }

        #[test]
        fn bad_ids_are_no_context() {
            for bytes in [&[][..], &[1; 24], &[0; 25]] {
                assert_eq!(decode(bytes), None);
            }
        }
    }
}

#[cfg(not(feature = "opentelemetry"))]
mod backend {
    use tracing::Span;

    use super::Relation;

    pub(crate) fn is_in_trace() -> bool {
        false
    }

    pub(crate) fn is_sampled() -> bool {
        false
    }

    pub(crate) fn current() -> Option<Vec<u8>> {
        None
    }

    pub(crate) fn of_span(_: &Span) -> Option<Vec<u8>> {
        None
    }

    pub(crate) fn adopt(_: &[u8], _: Relation, _: impl FnOnce() -> Span) -> Option<Span> {
        None
    }

    pub(crate) fn outside_any_trace() -> Option<std::convert::Infallible> {
        None
    }
}
