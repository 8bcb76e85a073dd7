//! Decides whether a cluster may be founded. Pure: the caller carries the messages and stores the pledge.
//!
//! ```text
//! founder (first on the list)            every other initial member
//!   round 1: are you fresh?        ->    Fresh(identity of the data directory)
//!   round 2: pledge, `identity`    ->    stores the founder's identity, then: Pledged
//!   founds the cluster
//! ```
//!
//! What must hold: while one initial member keeps a data directory that has pledged or joined, no second
//! cluster is founded. The same directories answer both rounds, so at one moment between the rounds all were
//! fresh. A pledge is never withdrawn, and a founder that lost its directory has another identity.

use std::fmt;

use engram_core::planted;

/// The identity of a data directory.
pub type Identity = [u8; 16];

/// The founder's question to one member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Canvass {
    pub founder: Identity,
    pub founder_address: String,
    pub member_address: String,
    /// In the second round, the directory that answered the first.
    pub pledge_from: Option<Identity>,
}

/// What the founder learns of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// In no cluster, and free to pledge to this founder.
    Fresh(Identity),
    /// Its pledge to this founder is durable.
    Pledged,
    PledgedToAnother,
    Member,
    /// The receiver has another address, or another founder on its list.
    Misaddressed,
    /// No answer, or an error.
    Silent(String),
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fresh(_) => f.write_str("it is fresh"),
            Self::Pledged => f.write_str("it has agreed"),
            Self::PledgedToAnother => f.write_str(
                "it agreed to a cluster whose founder has since lost its data directory; if no \
                 node serves that cluster, stop all nodes and empty their data directories",
            ),
            Self::Member => {
                f.write_str("it belongs to a cluster, which needs a majority to admit this node")
            }
            Self::Misaddressed => f.write_str(
                "another node answers there, or its --initial-members begin with another address",
            ),
            Self::Silent(reason) => write!(f, "no answer ({reason})"),
        }
    }
}

/// A node that is in no cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    identity: Identity,
    address: String,
    members: Vec<String>,
    pledge: Option<Identity>,
}

impl Candidate {
    /// `address` is the node's advertised peer address, and `pledge` what its directory has stored.
    #[must_use]
    pub fn new(
        identity: Identity,
        address: String,
        members: Vec<String>,
        pledge: Option<Identity>,
    ) -> Self {
        Self {
            identity,
            address,
            members,
            pledge,
        }
    }

    /// The founder's part, if it falls to this node.
    #[must_use]
    pub fn founder(&self) -> Option<Founder> {
        let (first, others) = self.members.split_first()?;
        (*first == self.address && self.pledge.is_none()).then(|| Founder {
            identity: self.identity,
            address: self.address.clone(),
            others: others.to_vec(),
            fresh: None,
        })
    }

    /// The answer, and a pledge that must be durable before the answer is sent.
    pub fn answer(&mut self, canvass: &Canvass) -> (Answer, Option<Identity>) {
        // A stale name can lead to any node, and two nodes may each be first on their own list.
        if canvass.member_address != self.address
            || canvass.founder_address == self.address
            || self.members.first() != Some(&canvass.founder_address)
        {
            return (Answer::Misaddressed, None);
        }
        if self.pledge.is_some_and(|to| to != canvass.founder) {
            return (Answer::PledgedToAnother, None);
        }
        if canvass.pledge_from != Some(self.identity) {
            return (Answer::Fresh(self.identity), None);
        }
        self.pledge = Some(canvass.founder);
        let durable = self
            .pledge
            .filter(|_| !planted!("founding-pledge-not-stored"));
        (Answer::Pledged, durable)
    }
}

/// The first initial member, while it is in no cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founder {
    identity: Identity,
    address: String,
    others: Vec<String>,
    /// Between the rounds, the directory of each of `others`.
    fresh: Option<Vec<Identity>>,
}

/// What follows a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    AskForPledges,
    Found,
    /// These members stand in the way. The next round is a first one.
    Wait(Vec<(String, Answer)>),
}

impl Founder {
    /// The next round: one request for each other member.
    #[must_use]
    pub fn requests(&self) -> Vec<Canvass> {
        let request = |(at, address): (usize, &String)| Canvass {
            founder: self.identity,
            founder_address: self.address.clone(),
            member_address: address.clone(),
            pledge_from: self.fresh.as_ref().map(|fresh| fresh[at]),
        };
        self.others.iter().enumerate().map(request).collect()
    }

    /// Takes the answers to [`Self::requests`], in their order.
    ///
    /// # Panics
    /// When there is not one answer for each request.
    pub fn step(&mut self, answers: Vec<Answer>) -> Step {
        assert_eq!(answers.len(), self.others.len(), "one answer a member");
        let is_second_round = self.fresh.take().is_some();
        let (mut fresh, mut obstacles) = (Vec::new(), Vec::new());
        for (address, answer) in self.others.iter().zip(answers) {
            match answer {
                Answer::Fresh(identity) if !is_second_round => fresh.push(identity),
                Answer::Pledged if is_second_round => {}
                Answer::Silent(_) if planted!("founding-despite-silence") => {
                    fresh.push(Identity::default());
                }
                other => obstacles.push((address.clone(), other)),
            }
        }
        if !obstacles.is_empty() {
            return Step::Wait(obstacles);
        }
        if is_second_round {
            return Step::Found;
        }
        self.fresh = Some(fresh);
        Step::AskForPledges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(directory: u8, address: &str, members: &str) -> Candidate {
        let members = members.split(' ').map(str::to_owned).collect();
        Candidate::new([directory; 16], address.to_owned(), members, None)
    }

    fn founder(directory: u8) -> Founder {
        candidate(directory, "a", "a b c").founder().expect("first")
    }

    fn others() -> [Candidate; 2] {
        [candidate(2, "b", "a b c"), candidate(3, "c", "a b c")]
    }

    fn round(founder: &mut Founder, others: &mut [Candidate]) -> Step {
        let requests = founder.requests();
        let asked = others.iter_mut().zip(&requests);
        founder.step(asked.map(|(it, request)| it.answer(request).0).collect())
    }

    #[test]
    fn only_the_first_member_founds_and_only_without_a_pledge() {
        assert_eq!(candidate(1, "b", "a b c").founder(), None);
        assert_eq!(candidate(1, "d", "a b c").founder(), None);
        let pledged = Candidate::new([1; 16], "a".into(), vec!["a".into()], Some([9; 16]));
        assert_eq!(pledged.founder(), None);
        let mut alone = candidate(1, "a", "a").founder().expect("first");
        assert_eq!(round(&mut alone, &mut []), Step::AskForPledges);
        assert_eq!(round(&mut alone, &mut []), Step::Found);
    }

    #[test]
    fn nothing_but_fresh_and_then_pledged_from_all_founds() {
        let all = [
            Answer::Fresh([3; 16]),
            Answer::Pledged,
            Answer::PledgedToAnother,
            Answer::Member,
            Answer::Misaddressed,
            Answer::Silent("timed out".into()),
        ];
        for first in &all {
            for second in &all {
                let mut founder = founder(1);
                founder.step(vec![Answer::Fresh([2; 16]), first.clone()]);
                let step = founder.step(vec![Answer::Pledged, second.clone()]);
                let expected = *first == all[0] && *second == all[1];
                assert_eq!(step == Step::Found, expected, "{first:?}, {second:?}");
            }
        }
    }

    #[test]
    fn pledges_hold_for_a_restarted_founder_and_against_a_wiped_one() {
        let mut others = others();
        for _start in 0..2 {
            let mut founder = founder(1);
            assert_eq!(round(&mut founder, &mut others), Step::AskForPledges);
            assert_eq!(round(&mut founder, &mut others), Step::Found);
        }
        let refusals = ["b", "c"].map(|it| (it.to_owned(), Answer::PledgedToAnother));
        let step = round(&mut founder(9), &mut others);
        assert_eq!(step, Step::Wait(refusals.to_vec()));
    }

    #[test]
    fn a_pledge_is_stored_in_the_second_round_only() {
        let (mut founder, mut others) = (founder(1), others());
        assert_eq!(others[0].answer(&founder.requests()[0]).1, None);
        round(&mut founder, &mut others);
        assert_eq!(others[0].answer(&founder.requests()[0]).1, Some([1; 16]));
    }

    #[test]
    fn a_directory_that_changes_between_the_rounds_restarts_them() {
        let (mut founder, mut others) = (founder(1), others());
        round(&mut founder, &mut others);
        others[1] = candidate(4, "c", "a b c");
        let changed = vec![("c".to_owned(), Answer::Fresh([4; 16]))];
        assert_eq!(round(&mut founder, &mut others), Step::Wait(changed));
        assert_eq!(round(&mut founder, &mut others), Step::AskForPledges);
    }

    #[test]
    fn a_node_answers_only_for_its_own_address_and_founder() {
        let to_b = founder(1).requests().remove(0);
        for mut other in [candidate(3, "c", "a b c"), candidate(2, "b", "b a c")] {
            assert_eq!(other.answer(&to_b), (Answer::Misaddressed, None));
        }
    }
}
