//! The `traceparent` header of W3C Trace Context. The slow-query log reads it in builds without OpenTelemetry, too.

use std::fmt;

pub const TRACE_PARENT_HEADER: &str = "traceparent";

/// The span that a new span continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    pub trace: u128,
    pub span: u64,
    pub is_sampled: bool,
}

impl TraceParent {
    /// `None` for a malformed header, which the standard says to ignore.
    pub fn parse(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let mut hex = |digits: usize| {
            let field = fields.next().filter(|it| it.len() == digits)?;
            let is_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            u128::from_str_radix(field, 16)
                .ok()
                .filter(|_| field.bytes().all(is_hex))
        };
        let (version, trace, span, flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
        // Later versions may add fields.
        let is_known = version != 0xff && (version > 0 || fields.next().is_none());
        (is_known && trace != 0 && span != 0).then_some(Self {
            trace,
            span: span as u64,
            is_sampled: flags & 1 == 1,
        })
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = u8::from(self.is_sampled);
        write!(
            formatter,
            "00-{:032x}-{:016x}-{flags:02x}",
            self.trace, self.span
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01";

    #[test]
    fn headers_are_read_as_the_standard_says() {
        let parent = TraceParent::parse(HEADER).unwrap();
        assert!(parent.is_sampled);
        assert_eq!(parent.to_string(), HEADER);
        let newer = format!("{}-more", HEADER.replacen("00", "01", 1));
        assert_eq!(TraceParent::parse(&newer), Some(parent));
        for bad in [
            String::new(),
            format!("{HEADER}-more"),
            HEADER.to_uppercase(),
            HEADER.replacen("00", "ff", 1),
            HEADER.replace("-0af", "-+af"),
            HEADER.replace("00f067aa0ba902b7", "0000000000000000"),
            HEADER.replace("-01", ""),
        ] {
            assert_eq!(TraceParent::parse(&bad), None, "{bad}");
        }
    }
}
