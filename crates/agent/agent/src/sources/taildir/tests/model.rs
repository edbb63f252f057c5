//! Seeded schedules of writes, rotations, truncations, a full channel, stops and kills. Every line is delivered or counted.
//!
//! `DOHLE_FILES_SEEDS=100000` runs more schedules, and `DOHLE_FILES_SEED=17` replays one.
//!
//! The seed alone decides a schedule: it also chooses which inodes are reused, and modification times come from a counter.

use super::*;
use crate::pattern::Pattern;
use std::collections::HashSet;
use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;
use std::time::SystemTime;

const SEEDS: u64 = 300;
const STEPS: usize = 60;

/// Rotated files are outside the pattern, inside it, or inside until they are compressed. Compiling them at each start would take a
/// quarter of the test's time.
static PATTERNS: LazyLock<[Pattern; 3]> =
    LazyLock::new(|| ["app\\.log", "app.*", "app\\.log(\\.[0-9]+)?"].map(|source| Pattern::name(source).unwrap()));

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }
}

struct World {
    random: Random,
    /// Chooses what becomes of the inodes of deleted files.
    allocator: Random,
    /// Has the folder `logs`, and beside it the positions and the files in `free`.
    root: tempfile::TempDir,
    /// Files that count as deleted. Moving one back is how its inode is reused.
    free: Vec<PathBuf>,
    /// Files that are really deleted. They stay open, so that the file system does not reuse their inodes.
    unlinked: Vec<fs::File>,
    /// The last modification time. It is in the future, so that no file is older than the source's start.
    clock: SystemTime,
    pattern: &'static Pattern,
    open_files_max: usize,
    /// Whether files are deleted or truncated without a copy. If not, nothing may be lost.
    destroys: bool,
    /// Whether the source is killed. If not, and nothing is destroyed, nothing may come twice.
    kills: bool,
    tail: Option<Tail>,
    /// The batch that waits for the channel.
    in_flight: Option<Vec<String>>,
    losses: Losses,
    written: Vec<String>,
    delivered: Vec<String>,
    /// Rotated files, the oldest first.
    archives: Vec<String>,
    rotations: u32,
    steps: Vec<&'static str>,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random(seed);
        let mut world = World {
            allocator: Random(!seed),
            // In memory, the many syncs cost nothing.
            root: tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap(),
            free: Vec::new(),
            unlinked: Vec::new(),
            clock: SystemTime::now() + Duration::from_secs(86_400),
            pattern: &PATTERNS[random.below(3) as usize],
            open_files_max: [1, 3, 100][random.below(3) as usize],
            destroys: random.below(2) == 0,
            kills: random.below(2) == 0,
            random,
            tail: None,
            in_flight: None,
            losses: Losses::default(),
            written: Vec::new(),
            delivered: Vec::new(),
            archives: Vec::new(),
            rotations: 0,
            steps: Vec::new(),
        };
        fs::create_dir(world.path("")).unwrap();
        world.append("app.log", b"");
        world.scan();
        world
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join("logs").join(name)
    }

    /// Creates the file if it does not exist.
    fn append(&mut self, name: &str, bytes: &[u8]) {
        let path = self.path(name);
        if !path.exists()
            && let Some(free) = self.free.pop_if(|_| self.allocator.below(2) == 0)
        {
            self.steps.push("(reuse)");
            fs::rename(free, &path).unwrap();
        }
        let mut file = OpenOptions::new().create(true).append(true).open(path).unwrap();
        file.write_all(bytes).unwrap();
        self.clock += Duration::from_secs(1);
        file.set_modified(self.clock).unwrap();
    }

    fn empty(&mut self, name: &str) {
        fs::write(self.path(name), "").unwrap();
        self.append(name, b"");
    }

    /// The inode is free unless the source holds the file open. It may go to a file that is no log.
    fn remove(&mut self, name: &str) {
        let path = self.path(name);
        let inode = fs::metadata(&path).unwrap().ino();
        if self.tail.as_ref().is_some_and(|tail| tail.holds_open(inode)) {
            self.unlinked.push(fs::File::open(&path).unwrap());
            return fs::remove_file(path).unwrap();
        }
        self.empty(name);
        let free = self.root.path().join(inode.to_string());
        fs::rename(path, &free).unwrap();
        self.free.push(free);
        if self.allocator.below(2) == 0 {
            self.append(&format!("unrelated-{}", self.steps.len()), b"no log\n");
        }
    }

    /// Starts the source if it is not running.
    fn tail(&mut self) -> &mut Tail {
        let folder = self.path("");
        self.tail.get_or_insert_with(|| {
            let mut source = source(&folder, "x", &[]);
            source.groups[0].name = self.pattern.clone();
            source.choices.position_file = Location::Default {
                folder: self.root.path().to_owned(),
                source: "a1.r1".to_owned(),
                former: "a1.r1".to_owned(),
            };
            start(source, &self.losses, self.open_files_max)
        })
    }

    fn scan(&mut self) {
        self.tail().scan();
    }

    /// A look may fall between any two steps of a rotation.
    fn perhaps_scan(&mut self) {
        if self.tail.is_some() && self.random.below(3) == 0 {
            self.steps.push("(look)");
            self.scan();
        }
    }

    fn step(&mut self) {
        let (name, action): (_, fn(&mut World)) = match self.random.below(24) {
            0..=6 => ("write", World::write),
            7..=9 => ("look", World::scan),
            10..=12 => ("read", World::read),
            13..=14 => ("accept", World::accept),
            15 => ("rename", World::rename),
            16..=17 => ("copytruncate", World::copy_and_truncate),
            18 => ("compress", World::compress),
            19 => ("idle", World::idle),
            20 => ("stop", World::stop),
            21 if self.kills => ("kill", World::kill),
            22 if self.destroys => ("delete", World::delete),
            23 if self.destroys => ("truncate", World::truncate),
            _ => return,
        };
        self.steps.push(name);
        action(self);
    }

    fn write(&mut self) {
        let first = self.written.len();
        for number in first..=first + self.random.below(12) as usize {
            self.written
                .push(format!("line {number} {}", "x".repeat(self.random.below(150) as usize)));
        }
        self.append("app.log", (self.written[first..].join("\n") + "\n").as_bytes());
    }

    fn read(&mut self) {
        if self.in_flight.is_none() {
            self.scan();
            self.in_flight = self.tail().next_after_scan().map(|batch| bodies(&batch));
        }
    }

    /// The channel has room.
    fn accept(&mut self) {
        if let Some(lines) = self.in_flight.take() {
            self.delivered.extend(lines);
            self.tail().commit();
        }
    }

    /// Nobody writes for longer than `idleTimeout`.
    fn idle(&mut self) {
        self.accept();
        self.scan();
        self.tail().choices.idle_timeout = Duration::ZERO;
        let lines = read(self.tail());
        self.delivered.extend(lines);
        self.tail().choices.idle_timeout = Duration::from_secs(3600);
    }

    fn stop(&mut self) {
        self.in_flight = None;
        if let Some(tail) = self.tail.take() {
            tail.stop();
        }
    }

    fn kill(&mut self) {
        // The channel may have the batch, and the source not know it.
        let in_flight = self.in_flight.take().filter(|_| self.random.below(2) == 0);
        self.delivered.extend(in_flight.unwrap_or_default());
        self.tail = None;
    }

    /// Frees the name for the next rotated file: by shifting the numbers as logrotate does, or by a date.
    fn next_archive(&mut self) -> String {
        self.rotations += 1;
        let name = if self.open_files_max == 3 {
            format!("app.log.{}", 20_240_000 + self.rotations)
        } else {
            for index in 0..self.archives.len() {
                let old = self.archives[index].clone();
                let number: u32 = old.split('.').nth(2).unwrap().parse().unwrap();
                self.archives[index] = old.replace(&number.to_string(), &(number + 1).to_string());
                fs::rename(self.path(&old), self.path(&self.archives[index])).unwrap();
            }
            "app.log.1".to_owned()
        };
        self.archives.push(name.clone());
        name
    }

    fn rename(&mut self) {
        let archive = self.next_archive();
        fs::rename(self.path("app.log"), self.path(&archive)).unwrap();
        self.perhaps_scan();
        self.append("app.log", b"");
    }

    fn write_in_halves(&mut self, name: &str, bytes: &[u8]) {
        self.append(name, b"");
        for half in <[_; 2]>::from(bytes.split_at(bytes.len() / 2)) {
            self.perhaps_scan();
            self.append(name, half);
        }
        self.perhaps_scan();
    }

    fn copy_and_truncate(&mut self) {
        let (archive, text) = (self.next_archive(), fs::read(self.path("app.log")).unwrap());
        self.write_in_halves(&archive, &text);
        self.empty("app.log");
    }

    fn compress(&mut self) {
        let Some(index) = self.archives.iter().position(|name| !name.ends_with(".gz")) else {
            return;
        };
        let plain = self.archives[index].clone();
        self.archives[index].push_str(".gz");
        self.write_in_halves(&format!("{plain}.gz"), &gzip(&fs::read(self.path(&plain)).unwrap()));
        self.remove(&plain);
    }

    /// What is written and destroyed between two looks leaves no trace, so the source gets to see the files first.
    fn reveal(&mut self) {
        let was_stopped = self.tail.is_none();
        (0..4).for_each(|_| self.scan());
        self.tail().save();
        if was_stopped {
            self.kill();
        }
    }

    fn delete(&mut self) {
        self.reveal();
        let index = self.random.below(self.archives.len() as u64 + 1) as usize;
        let name = if index < self.archives.len() {
            self.archives.remove(index)
        } else {
            "app.log".to_owned()
        };
        self.remove(&name);
        if name == "app.log" {
            self.append(&name, b"");
        }
    }

    fn truncate(&mut self) {
        self.reveal();
        self.empty("app.log");
    }

    /// Returns the bytes that were not delivered.
    fn verify(mut self, seed: u64) -> u64 {
        self.idle();
        let story = format!(
            "seed {seed}, {}, {} open: {}",
            self.pattern.regex.as_str(),
            self.open_files_max,
            self.steps.join(" ")
        );
        let (written, delivered): (HashSet<_>, HashSet<_>) = (self.written.iter().collect(), self.delivered.iter().collect());
        assert_eq!(delivered.difference(&written).next(), None, "never written; {story}");
        let missing: u64 = written.difference(&delivered).map(|line| line.len() as u64 + 1).sum();
        let (count, bytes) = lost(&self.losses);
        assert!(missing <= bytes, "{missing} bytes are missing, {bytes} are counted; {story}");
        if !self.destroys {
            assert_eq!((count, bytes), (0, 0), "nothing was destroyed; {story}");
        }
        if !self.destroys && !self.kills {
            assert_eq!(self.delivered.len(), delivered.len(), "lines came twice; {story}");
        }
        missing
    }
}

#[test]
fn every_line_is_delivered_or_counted() {
    let variable = |name: &str| std::env::var(name).ok().map(|number| number.parse::<u64>().expect(name));
    let seeds = variable("DOHLE_FILES_SEED").map_or(0..variable("DOHLE_FILES_SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    let mut missing = 0;
    for seed in seeds.clone() {
        let mut world = World::new(seed);
        (0..STEPS).for_each(|_| world.step());
        missing += world.verify(seed);
    }
    assert!(missing > 0 || seeds.end - seeds.start < SEEDS, "no schedule has lost anything");
}
