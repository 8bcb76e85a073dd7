//! Lets calls wait for work that must come before them, while the handshake is answered.

use tokio::sync::watch;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Open,
    Held,
    Abandoned,
}

/// What calls pass before they run.
#[derive(Default)]
pub(crate) struct Gate(watch::Sender<State>);

impl Gate {
    pub fn hold(&self) -> Hold {
        self.0.send_replace(State::Held);
        Hold {
            state: self.0.clone(),
            then: State::Abandoned,
        }
    }

    /// Waits while there is a hold. False if that was dropped without a release.
    pub async fn opens(&self) -> bool {
        let mut states = self.0.subscribe();
        let state = states.wait_for(|state| *state != State::Held).await;
        state.is_ok_and(|state| *state == State::Open)
    }
}

/// Makes calls wait. If it is dropped without [`Self::release`], they fail.
#[must_use]
pub struct Hold {
    state: watch::Sender<State>,
    then: State,
}

impl Hold {
    /// Lets the calls run.
    pub fn release(mut self) {
        self.then = State::Open;
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.state.send_replace(self.then);
    }
}
