//! Generates the events of an online auction with Nexmark's default proportions, sizes and skew.
//!
//! Events come in rounds of 50: one person, three auctions and 46 bids. Each event refers either to
//! the current hot person or auction, or to a recent one.

use super::random::Random;
use serde::Serialize;
use std::ops::Range;

/// 100 seconds before 2025-01-01T00:00:00Z, so that the events span two days.
const START_MS: u64 = 1_735_689_500_000;
/// The span of event time is fixed, so that a small input has as many windows as a large input.
const DURATION_MS: u64 = 200_000;
/// All events are earlier than this time, which is a multiple of every window size.
pub const END_MS: u64 = START_MS + DURATION_MS;

const ROUND_EVENTS: u64 = 50;
const ROUND_AUCTIONS: u64 = 3;
const FIRST_ID: u64 = 1000;
const ACTIVE_PEOPLE: u64 = 1000;
const ACTIVE_AUCTIONS: u64 = 100;
/// An event can refer to an ID that is up to this far ahead of the newest ID.
const ID_LEAD: u64 = 10;
/// The hot person or auction changes after this many new IDs.
const HOT_ID_INTERVAL: u64 = 100;

const HOT_AUCTION_SHARE: f64 = 0.5;
const HOT_PERSON_SHARE: f64 = 0.75;
const HOT_CHANNEL_SHARE: f64 = 0.5;
/// The share of the other channels whose URL contains a channel ID.
const CHANNEL_ID_SHARE: f64 = 0.9;

const PERSON_BYTES: usize = 200;
const AUCTION_BYTES: usize = 500;
const BID_BYTES: usize = 100;
const NUMBER_BYTES: usize = 8;

const CATEGORIES: Range<u64> = 10..15;
const OTHER_CHANNELS: u32 = 10_000;
const SIDE_INPUT_ROWS: u64 = 10_000;
const HOT_CHANNELS: [&str; 4] = ["Apple", "Baidu", "Facebook", "Google"];
const STATES: [&str; 6] = ["AZ", "CA", "ID", "OR", "WA", "WY"];

/// An input topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    Person,
    Auction,
    Bid,
    SideInput,
}

impl Topic {
    pub const ALL: [Topic; 4] = [Topic::Person, Topic::Auction, Topic::Bid, Topic::SideInput];

    pub fn name(self) -> &'static str {
        match self {
            Topic::Person => "person",
            Topic::Auction => "auction",
            Topic::Bid => "bid",
            Topic::SideInput => "side_input",
        }
    }
}

/// The value of an input record. Times are in milliseconds since the Unix epoch.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Event {
    Person {
        id: u64,
        name: String,
        email_address: String,
        credit_card: String,
        city: String,
        state: &'static str,
        date_time: u64,
        extra: String,
    },
    Auction {
        id: u64,
        item_name: String,
        description: String,
        initial_bid: u64,
        reserve: u64,
        date_time: u64,
        expires: u64,
        seller: u64,
        category: u64,
        extra: String,
    },
    Bid {
        auction: u64,
        bidder: u64,
        price: u64,
        channel: String,
        url: String,
        date_time: u64,
        extra: String,
    },
    SideInput {
        id: u64,
        label: String,
        date_time: u64,
    },
}

impl Event {
    pub fn topic(&self) -> Topic {
        match self {
            Event::Person { .. } => Topic::Person,
            Event::Auction { .. } => Topic::Auction,
            Event::Bid { .. } => Topic::Bid,
            Event::SideInput { .. } => Topic::SideInput,
        }
    }

    /// Returns the record key. The bids of an auction share a partition, so both engines read them
    /// in the same order and break ties in the same way.
    pub fn key(&self) -> u64 {
        match self {
            Event::Person { id, .. } | Event::Auction { id, .. } | Event::SideInput { id, .. } => {
                *id
            }
            Event::Bid { auction, .. } => *auction,
        }
    }
}

/// Returns the rows of the side input, which precede all other events.
pub fn side_input() -> impl Iterator<Item = Event> {
    (0..SIDE_INPUT_ROWS).map(|id| Event::SideInput {
        id,
        label: id.to_string(),
        date_time: START_MS - 1,
    })
}

/// Returns `count` people, auctions and bids in timestamp order.
pub fn events(seed: u64, count: u64) -> impl Iterator<Item = Event> {
    let mut generator = Generator::new(seed, count);
    (0..count).map(move |index| {
        let date_time = START_MS + index * DURATION_MS / count;
        match index % ROUND_EVENTS {
            0 => generator.person(date_time),
            1..=ROUND_AUCTIONS => generator.auction(date_time),
            _ => generator.bid(date_time),
        }
    })
}

struct Generator {
    random: Random,
    people: Ids,
    auctions: Ids,
    hot_channels: Vec<Channel>,
    other_channels: Vec<Channel>,
    /// The mean duration that keeps `ACTIVE_AUCTIONS` open at a time.
    mean_auction_ms: u64,
}

impl Generator {
    fn new(seed: u64, count: u64) -> Generator {
        let random = Random::new(seed);
        let hot_channels = HOT_CHANNELS.iter().map(|name| Channel::new(name, &random)).collect();
        let other_channels =
            (0..OTHER_CHANNELS).map(|number| Channel::numbered(number, &random)).collect();
        let mean_auction_events = ACTIVE_AUCTIONS * ROUND_EVENTS / ROUND_AUCTIONS;
        Generator {
            random,
            people: Ids { next: FIRST_ID, active: ACTIVE_PEOPLE },
            auctions: Ids { next: FIRST_ID, active: ACTIVE_AUCTIONS },
            hot_channels,
            other_channels,
            mean_auction_ms: (mean_auction_events * DURATION_MS).div_ceil(count),
        }
    }

    fn person(&mut self, date_time: u64) -> Event {
        let random = &self.random;
        let id = self.people.allocate();
        let name = format!("{} {}", random.letters(4..7), random.letters(5..8));
        let email_address = format!("{}@{}.com", random.letters(3..7), random.letters(3..5));
        let credit_card = format!("{:016}", random.range(0..10_u64.pow(16)));
        let city = random.letters(4..12);
        let state = *random.choose(&STATES);
        let text_bytes =
            name.len() + email_address.len() + credit_card.len() + city.len() + state.len();
        let extra = self.padding(PERSON_BYTES - NUMBER_BYTES - text_bytes);
        Event::Person { id, name, email_address, credit_card, city, state, date_time, extra }
    }

    fn auction(&mut self, date_time: u64) -> Event {
        let item_name = self.random.letters(3..20);
        let description = self.random.letters(3..100);
        let text_bytes = item_name.len() + description.len();
        let initial_bid = self.price();
        Event::Auction {
            id: self.auctions.allocate(),
            item_name,
            description,
            initial_bid,
            reserve: initial_bid + self.price(),
            date_time,
            expires: date_time + 1 + self.random.range(0..2 * self.mean_auction_ms),
            seller: self.skewed_id(HOT_PERSON_SHARE, self.people.hot(), self.people.recent()),
            category: self.random.range(CATEGORIES),
            extra: self.padding(AUCTION_BYTES - 6 * NUMBER_BYTES - text_bytes),
        }
    }

    fn bid(&self, date_time: u64) -> Event {
        let is_hot = self.random.chance(HOT_CHANNEL_SHARE);
        let channels = if is_hot { &self.hot_channels } else { &self.other_channels };
        let channel = self.random.choose(channels).clone();
        Event::Bid {
            auction: self.skewed_id(HOT_AUCTION_SHARE, self.auctions.hot(), self.auctions.recent()),
            // The hot bidder is not the hot seller.
            bidder: self.skewed_id(HOT_PERSON_SHARE, self.people.hot() + 1, self.people.recent()),
            price: self.price(),
            channel: channel.name,
            url: channel.url,
            date_time,
            extra: self.padding(BID_BYTES - 4 * NUMBER_BYTES),
        }
    }

    fn skewed_id(&self, hot_share: f64, hot: u64, recent: Range<u64>) -> u64 {
        if self.random.chance(hot_share) { hot } else { self.random.range(recent) }
    }

    /// Returns a price in cents, log-uniformly distributed from one dollar to a million dollars.
    fn price(&self) -> u64 {
        (100.0 * 1e6_f64.powf(self.random.fraction())).round() as u64
    }

    /// Returns text whose length is within 20% of the mean.
    fn padding(&self, mean_bytes: usize) -> String {
        let mean = mean_bytes as u64;
        self.random.letters(mean - mean / 5..mean + mean / 5 + 1)
    }
}

/// The consecutive IDs of people or auctions.
struct Ids {
    next: u64,
    /// Events refer only to this many of the newest IDs.
    active: u64,
}

impl Ids {
    fn allocate(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    fn hot(&self) -> u64 {
        (self.next - 1) / HOT_ID_INTERVAL * HOT_ID_INTERVAL
    }

    fn recent(&self) -> Range<u64> {
        self.next.saturating_sub(self.active).max(FIRST_ID)..self.next + ID_LEAD
    }
}

/// The site that referred a bidder.
#[derive(Clone)]
struct Channel {
    name: String,
    url: String,
}

impl Channel {
    fn new(name: &str, random: &Random) -> Channel {
        let directories: Vec<String> = (0..3).map(|_| random.letters(3..5)).collect();
        let url = format!("https://www.example.com/{}/item.htm?query=1", directories.join("/"));
        Channel { name: name.to_owned(), url }
    }

    fn numbered(number: u32, random: &Random) -> Channel {
        let mut channel = Channel::new(&format!("channel-{number}"), random);
        if random.chance(CHANNEL_ID_SHARE) {
            channel.url += &format!("&channel_id={}", number.reverse_bits());
        }
        channel
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNT: u64 = 50_000;

    /// Returns the percentage of a topic's events that satisfy the predicate.
    fn percent(topic: Topic, predicate: impl Fn(&Event) -> bool) -> usize {
        let all: Vec<Event> = events(1, COUNT).filter(|event| event.topic() == topic).collect();
        100 * all.iter().filter(|event| predicate(event)).count() / all.len()
    }

    #[test]
    fn seed_determines_the_events() {
        assert!(events(1, 500).eq(events(1, 500)));
        assert!(events(1, 500).ne(events(2, 500)));
    }

    #[test]
    fn proportions_are_1_to_3_to_46() {
        let count = |topic| events(1, 500).filter(|event| event.topic() == topic).count();
        assert_eq!([Topic::Person, Topic::Auction, Topic::Bid].map(count), [10, 30, 460]);
    }

    #[test]
    fn hot_keys_receive_their_share_of_events() {
        let auctions = percent(Topic::Bid, |bid| bid.key() % 100 == 0);
        let bidders = percent(
            Topic::Bid,
            |bid| matches!(bid, Event::Bid { bidder, .. } if bidder % 100 == 1),
        );
        let sellers = percent(
            Topic::Auction,
            |auction| matches!(auction, Event::Auction { seller, .. } if seller % 100 == 0),
        );
        assert!(auctions.abs_diff(50) <= 2, "{auctions}");
        assert!(bidders.abs_diff(75) <= 2, "{bidders}");
        assert!(sellers.abs_diff(75) <= 2, "{sellers}");
    }
}
