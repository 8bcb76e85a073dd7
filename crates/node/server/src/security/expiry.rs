//! When certificates are valid.

pub(crate) use engram_core::limits::CERTIFICATE_WARNING_MILLIS as WARNING_MILLIS;
pub(crate) use engram_seams::time::timestamp;
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, BERReaderSeq, Tag};

/// The validity period of a certificate, in Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Period {
    pub not_before: u64,
    pub not_after: u64,
}

impl Period {
    /// Of a DER certificate (RFC 5280, section 4.1).
    pub fn of(certificate: &[u8]) -> ASN1Result<Self> {
        yasna::parse_der(certificate, |reader| {
            reader.read_sequence(|certificate| {
                let period = certificate.next().read_sequence(period_of_body)?;
                skip_rest(certificate).map(|()| period)
            })
        })
    }

    /// Why the certificate is not valid at `now`.
    pub fn check(self, now: u64) -> Result<(), String> {
        if now < self.not_before {
            let (start, now) = (timestamp(self.not_before), timestamp(now));
            return Err(format!(
                "it is not valid before {start}, and the clock says {now}"
            ));
        }
        if now > self.not_after {
            return Err(format!("it expired at {}", timestamp(self.not_after)));
        }
        Ok(())
    }
}

fn period_of_body(body: &mut BERReaderSeq<'_, '_>) -> ASN1Result<Period> {
    // The optional version, then serial number, signature algorithm and issuer.
    let has_version = body.next().lookahead_tag()? == Tag::context(0);
    for _ in 0..3 + usize::from(has_version) {
        body.next().read_der()?;
    }
    let period = body.next().read_sequence(|validity| {
        Ok(Period {
            not_before: millis(validity.next())?,
            not_after: millis(validity.next())?,
        })
    })?;
    skip_rest(body).map(|()| period)
}

fn skip_rest(sequence: &mut BERReaderSeq<'_, '_>) -> ASN1Result<()> {
    while sequence.read_optional(|field| field.read_der())?.is_some() {}
    Ok(())
}

fn millis(time: BERReader<'_, '_>) -> ASN1Result<u64> {
    let seconds = match time.lookahead_tag()? == TAG_UTCTIME {
        true => time.read_utctime()?.datetime().unix_timestamp(),
        false => time.read_generalized_time()?.datetime().unix_timestamp(),
    };
    Ok(u64::try_from(seconds).unwrap_or(0) * 1_000)
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject as _;

    use super::super::issue::{self, Validity};
    use super::*;

    /// X.509 encodes times from 2050 on differently.
    #[test]
    fn the_period_is_read_in_both_encodings() {
        for (now_millis, end) in [
            (1_700_000_000_000, "2023-11-24T22:13:20Z"),
            (2_524_521_600_000, "2050-01-10T00:00:00Z"),
        ] {
            let ca = issue::ca(Validity {
                now_millis,
                days: 10,
            })
            .unwrap();
            let der = CertificateDer::from_pem_slice(ca.certificate.as_bytes()).unwrap();
            let period = Period::of(&der).unwrap();
            assert_eq!(timestamp(period.not_after), end);
            assert_eq!(period.check(now_millis), Ok(()));
            assert!(period.check(period.not_before - 1).is_err());
            assert!(period.check(period.not_after + 1).is_err());
            assert!(Period::of(&der[..der.len() / 2]).is_err());
        }
    }
}
