//! Limits on the rate at which frameworks may send messages, by `--rate_limits`.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use messages::v1;
use runtime::metrics::{Counter, Metrics};
use runtime_core::percent;

/// Lowest rate, in messages per second. The delays of lower ones could overflow.
const MIN_QPS: f64 = 1e-6;

/// The value of `--rate_limits`.
#[derive(Debug, Clone, Default)]
pub struct RateLimits {
    /// A principal without a limit is not limited.
    by_principal: BTreeMap<String, Option<Limit>>,
    /// The limit that all other principals share.
    others: Option<Limit>,
}

#[derive(Debug, Clone, Copy)]
struct Limit {
    /// Time between two messages.
    interval: Duration,
    /// Number of messages that may wait.
    capacity: usize,
}

impl RateLimits {
    /// Checks the flag's value. The error describes valid values.
    pub(crate) fn new(
        given: v1::RateLimits,
        warnings: &mut Vec<String>,
    ) -> Result<Self, &'static str> {
        let mut limit = |qps: Option<f64>, capacity: Option<u64>| match qps {
            Some(qps) if qps >= MIN_QPS => Ok(Some(Limit {
                interval: Duration::from_secs_f64(1.0 / qps),
                capacity: capacity.map_or(MAX_WAITING, |it| it.try_into().unwrap_or(usize::MAX)),
            })),
            Some(_) => Err("expected a positive 'qps' of at least 0.000001"),
            None => {
                let text = "--rate_limits: a capacity has no effect without its qps";
                warnings.extend(capacity.map(|_| text.to_owned()));
                Ok(None)
            }
        };
        let mut by_principal = BTreeMap::new();
        for one in given.limits {
            let own = limit(one.qps, one.capacity)?;
            if by_principal.insert(one.principal, own).is_some() {
                return Err("expected each principal only once");
            }
        }
        Ok(Self {
            by_principal,
            others: limit(
                given.aggregate_default_qps,
                given.aggregate_default_capacity,
            )?,
        })
    }
}

/// Maximum number of messages of a principal that wait, unless its limit says otherwise.
const MAX_WAITING: usize = 100_000;

/// The decision about a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Admission<M> {
    /// Handle it.
    Now(M),
    /// Handle the [next](Throttle::next) message after this time.
    After(Duration),
    /// Refuse it, since too many others wait.
    Refuse {
        /// The number of messages that may wait.
        capacity: usize,
    },
}

/// Spreads messages over time so that none of the limits is exceeded. They keep their order.
#[derive(Debug)]
pub(crate) struct Throttle<M> {
    by_principal: BTreeMap<String, Limited<M>>,
    /// The queue of all other principals.
    others: Option<Queue<M>>,
}

/// A principal in `--rate_limits`.
#[derive(Debug)]
struct Limited<M> {
    queue: Option<Queue<M>>,
    received: Counter,
    processed: Counter,
}

#[derive(Debug)]
struct Queue<M> {
    limit: Limit,
    /// Time at which the next message may be handled.
    next: Duration,
    waiting: VecDeque<M>,
}

impl<M> Queue<M> {
    fn new(limit: Limit) -> Self {
        Self {
            limit,
            next: Duration::ZERO,
            waiting: VecDeque::new(),
        }
    }

    fn admit(&mut self, message: M, now: Duration) -> Admission<M> {
        let delay = self.next.saturating_sub(now);
        let Limit { interval, capacity } = self.limit;
        if !delay.is_zero() && self.waiting.len() >= capacity {
            return Admission::Refuse { capacity };
        }
        self.next = self.next.max(now) + interval;
        if delay.is_zero() && self.waiting.is_empty() {
            return Admission::Now(message);
        }
        self.waiting.push_back(message);
        Admission::After(delay)
    }
}

impl<M> Throttle<M> {
    /// Creates one that admits all messages.
    pub(crate) const fn unlimited() -> Self {
        Self {
            by_principal: BTreeMap::new(),
            others: None,
        }
    }

    pub(crate) fn new(limits: RateLimits, metrics: &Metrics) -> Self {
        let limited = |(principal, limit): (String, Option<Limit>)| {
            let name = percent::encode(&principal);
            let counter = |what| metrics.counter(&format!("frameworks/{name}/messages_{what}"));
            let limited = Limited {
                queue: limit.map(Queue::new),
                received: counter("received"),
                processed: counter("processed"),
            };
            (principal, limited)
        };
        Self {
            by_principal: limits.by_principal.into_iter().map(limited).collect(),
            others: limits.others.map(Queue::new),
        }
    }

    /// Decides about a message that arrives now.
    pub(crate) fn admit(
        &mut self,
        principal: Option<&str>,
        message: M,
        now: Duration,
    ) -> Admission<M> {
        let own = principal.and_then(|principal| self.by_principal.get_mut(principal));
        let Some(limited) = own else {
            return match &mut self.others {
                Some(queue) => queue.admit(message, now),
                None => Admission::Now(message),
            };
        };
        limited.received.increment();
        let admission = match &mut limited.queue {
            Some(queue) => queue.admit(message, now),
            None => Admission::Now(message),
        };
        if let Admission::Now(_) = admission {
            limited.processed.increment();
        }
        admission
    }

    /// Returns the first message that waits, which is handled now.
    pub(crate) fn next(&mut self, principal: Option<&str>) -> Option<M> {
        let own = principal.and_then(|principal| self.by_principal.get_mut(principal));
        let Some(limited) = own else {
            return self.others.as_mut()?.waiting.pop_front();
        };
        limited.processed.increment();
        limited.queue.as_mut()?.waiting.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn throttle(json: &str) -> Throttle<u32> {
        let given = messages::json::from_value(&json.parse().unwrap()).unwrap();
        let limits = RateLimits::new(given, &mut Vec::new()).unwrap();
        Throttle::new(limits, &Metrics::default())
    }

    #[test]
    fn messages_above_the_rate_wait_or_are_refused() {
        let mut throttle = throttle(
            r#"{"limits": [{"principal": "a", "qps": 2, "capacity": 2}, {"principal": "b"}]}"#,
        );
        let mut admit =
            |message, millis| throttle.admit(Some("a"), message, Duration::from_millis(millis));
        let wait = |millis| Admission::After(Duration::from_millis(millis));
        assert_eq!(admit(1, 0), Admission::Now(1));
        assert_eq!(admit(2, 0), wait(500));
        assert_eq!(admit(3, 0), wait(1000));
        assert_eq!(admit(4, 0), Admission::Refuse { capacity: 2 });
        // After a delay, nothing overtakes those that wait.
        assert_eq!(admit(5, 10_000), wait(0));
        for waiting in [2, 3, 5] {
            assert_eq!(throttle.next(Some("a")), Some(waiting));
        }
        let later = Duration::from_secs(20);
        assert_eq!(throttle.admit(Some("a"), 6, later), Admission::Now(6));
        for message in 0..10 {
            for principal in [Some("b"), None] {
                let admission = throttle.admit(principal, message, Duration::ZERO);
                assert_eq!(admission, Admission::Now(message));
            }
        }
    }

    #[test]
    fn other_principals_share_a_limit() {
        let mut throttle = throttle(r#"{"aggregate_default_qps": 1}"#);
        let first = throttle.admit(Some("a"), 1, Duration::ZERO);
        assert_eq!(first, Admission::Now(1));
        let second = throttle.admit(None, 2, Duration::ZERO);
        assert_eq!(second, Admission::After(Duration::from_secs(1)));
        assert_eq!(throttle.next(Some("b")), Some(2));
    }
}
