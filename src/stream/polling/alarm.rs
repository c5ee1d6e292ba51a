//! Wakes the task of an async stream when no message would.

use std::pin::Pin;
use std::task::Context;
use std::time::Instant;

use async_io::Timer;

/// A timer and its end. It can be earlier than necessary, because a new one for each wait would be slow.
#[derive(Default)]
pub(crate) struct Alarm(Option<(Timer, Instant)>);

impl Alarm {
    /// Wakes the task at `due` at the latest. Has no effect without a time.
    pub(crate) fn wake_at(&mut self, due: Option<Instant>, context: &mut Context<'_>) {
        let Some(due) = due else {
            return;
        };
        self.0.take_if(|(_, end)| due < *end);
        let (timer, _) = self.0.get_or_insert_with(|| (Timer::at(due), due));
        if Pin::new(timer).poll(context).is_ready() {
            self.0 = None;
            context.waker().wake_by_ref();
        }
    }
}
