//! A former method of the events.

use std::time::Duration;

use crate::events::{Event, Events};

#[doc(hidden)]
impl Events {
    #[deprecated = "use `next_timeout(Duration::ZERO)`"]
    pub fn try_next(&self) -> Option<Event> {
        self.next_timeout(Duration::ZERO)
    }
}
