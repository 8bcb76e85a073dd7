//! Rate limits by the generic cell rate algorithm: a token bucket whose only state is when it is full.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::apply::KEYS_MAX;
use engram_cluster::control::tenancy::KeyHash;
use engram_core::device_sync::DeviceId;

/// A bucket holds one second of calls, and at least so many: one command of a client makes several.
const BURST_MIN: u32 = 8;
/// Devices of one key whose buckets are not full. Callers choose the ids.
const DEVICES_PER_KEY_MAX: usize = 1_024;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bucket {
    full_at: Duration,
}

impl Bucket {
    /// Takes one call of `rate` per second, or says how long that is not possible.
    pub fn take(&mut self, rate: u32, now: Duration) -> Result<(), Duration> {
        let interval = Duration::from_secs(1) / rate;
        let full_at = self.full_at.max(now) + interval;
        let wait = full_at.saturating_sub(now + interval * rate.max(BURST_MIN));
        if !wait.is_zero() {
            return Err(wait);
        }
        self.full_at = full_at;
        Ok(())
    }
}

#[derive(Default)]
struct Buckets {
    key: Bucket,
    devices: BTreeMap<DeviceId, Bucket>,
}

/// The buckets of one node. A full bucket equals none, so those are dropped to make room.
#[derive(Default)]
pub(super) struct Limiter {
    keys: BTreeMap<KeyHash, Buckets>,
}

impl Limiter {
    pub fn take(
        &mut self,
        key: KeyHash,
        device: Option<DeviceId>,
        rate: u32,
        now: Duration,
    ) -> Result<(), Duration> {
        if self.keys.len() >= KEYS_MAX && !self.keys.contains_key(&key) {
            self.keys.retain(|_, it| {
                it.devices
                    .values()
                    .chain([&it.key])
                    .any(|it| it.full_at > now)
            });
        }
        let Buckets { key, devices } = self.keys.entry(key).or_default();
        let Some(device) = device else {
            return key.take(rate, now);
        };
        if devices.len() >= DEVICES_PER_KEY_MAX && !devices.contains_key(&device) {
            devices.retain(|_, bucket| bucket.full_at > now);
            if devices.len() >= DEVICES_PER_KEY_MAX {
                return Err(Duration::from_secs(1) / rate);
            }
        }
        devices.entry(device).or_default().take(rate, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_times_the_rate_gets_the_rate_and_one_burst() {
        let mut bucket = Bucket::default();
        let times = (0..=10_000).map(Duration::from_millis);
        let admitted = times.filter(|now| bucket.take(100, *now).is_ok()).count();
        assert_eq!(admitted, 100 + 10 * 100);
        let now = Duration::from_secs(10);
        let wait = bucket.take(100, now).unwrap_err();
        assert!(bucket.take(100, now + wait / 2).is_err());
        assert_eq!(bucket.take(100, now + wait), Ok(()));
    }

    #[test]
    fn invented_devices_fill_only_the_table_of_their_own_key() {
        let mut limiter = Limiter::default();
        let mut take = |key, number: usize, seconds| {
            let device = DeviceId::new((number as u128).to_le_bytes());
            limiter
                .take([key; 32], Some(device), 1, Duration::from_secs(seconds))
                .is_ok()
        };
        assert!((0..DEVICES_PER_KEY_MAX).all(|number| take(1, number, 0)));
        assert!(!take(1, DEVICES_PER_KEY_MAX, 0));
        assert!(take(2, DEVICES_PER_KEY_MAX, 0));
        assert!(take(1, DEVICES_PER_KEY_MAX, 1));
    }
}
