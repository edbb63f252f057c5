//! Random requests about few nodes, so that many of them meet.

use dohle_keeper::messages::{Acl, Create, CreateForm, Id, Read, Request, SetWatches, WatchKind, WatchMode, Write, perms};
use dohle_keeper::{Zxid, open_acl};

use super::{SESSIONS, SINCE_LAST_TIME};

const REQUESTS_AT_ONCE_MAX: u64 = 20;

#[derive(Debug)]
pub(crate) enum Step {
    /// The session asks all of that without waiting for answers.
    Calls(usize, Vec<Request>),
    Reconnect(usize, Request),
    Renew(usize),
}

/// SplitMix64: the same seed gives the same requests for ever.
pub(crate) struct Random {
    state: u64,
    /// The node below which everything happens.
    top: String,
}

impl Random {
    pub(crate) fn new(seed: u64, top: String) -> Random {
        Random { state: seed, top }
    }

    pub(crate) fn first(&self) -> Step {
        let create = Create {
            path: self.top.clone(),
            data: None,
            acl: open_acl(),
            flags: 0,
            form: CreateForm::Create,
        };
        Step::Calls(0, vec![Request::Write(Write::Create(create))])
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) % bound
    }

    fn one_of<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }

    /// The path of a node that may be read or watched.
    fn path(&mut self) -> String {
        match self.below(60) {
            0 => self.one_of(&["a", "//a", "/zookeeper", "/zookeeper/config"]).to_owned(),
            1..=4 => self.top.clone(),
            _ => self.target(),
        }
    }

    /// The path of a node that may be changed: nothing beside the top is, so that a server can be used again.
    fn target(&mut self) -> String {
        let below = if self.below(60) == 0 {
            self.one_of(&["/", "//a", "/a/", "/a/../b", "/a/.", "/a\0", "/a\u{7f}", "/ü"])
                .to_owned()
        } else {
            let depth = self.one_of(&[1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3, 3]);
            (0..depth).map(|_| self.one_of(&["/a", "/b", "/c"])).collect()
        };
        format!("{}{below}", self.top)
    }

    fn paths(&mut self) -> Vec<String> {
        (0..self.below(4)).map(|_| self.path()).collect()
    }

    fn acl(&mut self) -> Vec<Acl> {
        let perms = self.one_of(&[perms::ALL, perms::ALL, 1, 3, 13, 16, 30]);
        let entry = |scheme, id| Acl {
            perms,
            id: Id::new(scheme, id),
        };
        match self.below(40) {
            0 => vec![],
            1 => vec![entry("digest", "nobody")],
            2 => vec![entry("ip", "127.0.0.0/8")],
            3 => vec![entry("ip", "10.0.0.1"), entry("world", "anyone")],
            4 => vec![entry("ip", "127.0.0.1/33")],
            5 => vec![entry("auth", ""), entry("auth", "")],
            6 => vec![entry("unknown", "x")],
            7 => vec![entry("digest", "someone:else"), entry("world", "anyone")],
            _ => open_acl(),
        }
    }

    fn version(&mut self) -> i32 {
        self.one_of(&[-1, -1, -1, -1, -1, 0, 1, 2])
    }

    fn data(&mut self) -> Option<bytes::Bytes> {
        let length = self.one_of(&[0, 1, 5, 2_000]);
        (self.below(9) > 0).then(|| vec![b'x'; length].into())
    }

    fn create(&mut self) -> Write {
        let form = match self.below(12) {
            0 => CreateForm::Container,
            1 => CreateForm::Ttl {
                ttl_ms: self.one_of(&[1 << 39, 0, 1 << 40]),
            },
            2..=5 => CreateForm::Create2,
            _ => CreateForm::Create,
        };
        let flags = match form {
            CreateForm::Container => 4,
            CreateForm::Ttl { .. } => self.one_of(&[5, 6]),
            _ => self.one_of(&[0, 0, 0, 1, 1, 2, 3, 4, 5, 9]),
        };
        Write::Create(Create {
            path: self.target(),
            data: self.data(),
            acl: self.acl(),
            flags,
            form,
        })
    }

    fn part(&mut self) -> Write {
        match self.below(10) {
            0..=4 => self.create(),
            5..=7 => Write::Delete {
                path: self.target(),
                version: self.version(),
            },
            8 => Write::SetData {
                path: self.target(),
                data: self.data(),
                version: self.version(),
            },
            _ => Write::Check {
                path: self.target(),
                version: self.version(),
            },
        }
    }

    fn write(&mut self) -> Write {
        match self.below(14) {
            0 => Write::SetAcl {
                path: self.target(),
                acl: self.acl(),
                version: self.version(),
            },
            1..=3 => Write::Multi((0..self.below(5)).map(|_| self.part()).collect()),
            _ => loop {
                let part = self.part();
                if !matches!(part, Write::Check { .. }) {
                    break part;
                }
            },
        }
    }

    fn read(&mut self) -> Read {
        let (path, watch) = (self.path(), self.below(2) == 0);
        match self.below(10) {
            0..=2 => Read::Exists { path, watch },
            3..=4 => Read::GetData { path, watch },
            5 => Read::GetChildren { path, watch },
            6 => Read::GetChildren2 { path, watch },
            7 => Read::GetAcl { path },
            8 => Read::GetAllChildrenNumber { path },
            _ => Read::GetEphemerals {
                prefix: self.one_of(&[None, Some(path)]),
            },
        }
    }

    fn watching(&mut self) -> Request {
        let path = self.path();
        let kind = self.one_of(&[
            WatchKind::Children,
            WatchKind::Data,
            WatchKind::Any,
            WatchKind::Persistent,
            WatchKind::Recursive,
        ]);
        match self.below(5) {
            0..=1 => Request::AddWatch {
                path,
                mode: self.one_of(&[WatchMode::Persistent, WatchMode::Recursive]),
            },
            2 => Request::CheckWatches { path, kind },
            _ => Request::RemoveWatches { path, kind },
        }
    }

    pub(crate) fn step(&mut self) -> Step {
        let client = self.below(SESSIONS as u64) as usize;
        match self.below(100) {
            0..=2 => Step::Renew(client),
            3..=12 => {
                let persistent = Some((self.paths(), self.paths()));
                let watches = SetWatches {
                    since: self.one_of(&[Zxid(0), SINCE_LAST_TIME]),
                    data: self.paths(),
                    exist: self.paths(),
                    child: self.paths(),
                    persistent,
                };
                Step::Reconnect(client, Request::SetWatches(watches))
            }
            // ZooKeeper answers that before what the session has asked earlier.
            13..=15 => Step::Calls(
                client,
                vec![Request::Auth {
                    scheme: "digest".to_owned(),
                    proof: Some(format!("user{client}:secret").into()),
                }],
            ),
            _ => {
                let count = 1 + self.below(REQUESTS_AT_ONCE_MAX);
                let mut requests: Vec<Request> = (0..count).map(|_| self.request()).collect();
                // ZooKeeper may judge what comes right behind a `setACL` by the old rights. Keeper never does.
                let sets_acl = |request: &Request| matches!(request, Request::Write(Write::SetAcl { .. }));
                if let Some(at) = requests.iter().position(sets_acl) {
                    requests.truncate(at + 1);
                }
                Step::Calls(client, requests)
            }
        }
    }

    fn request(&mut self) -> Request {
        match self.below(200) {
            0 => Request::WhoAmI,
            1 => Request::Sync { path: self.path() },
            2..=4 => Request::MultiRead(vec![
                Read::GetData {
                    path: self.path(),
                    watch: false,
                },
                Read::GetChildren {
                    path: self.path(),
                    watch: false,
                },
            ]),
            5..=24 => self.watching(),
            25..=99 => Request::Read(self.read()),
            _ => Request::Write(self.write()),
        }
    }
}
