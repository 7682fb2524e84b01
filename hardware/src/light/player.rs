//! Animates a node's status on a lamp.
//!
//! The player has a dedicated thread, because lamp drivers block. The caller must keep refreshing the status. If the
//! refreshes stop, for example because the program hangs, the light turns off.

use std::{
    io,
    path::PathBuf,
    sync::Arc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use api::nodes::light::{Light, LightSignal};
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::{
    Frame, LightConfig, LightError, changes_in,
    flash_limiter::FlashLimiter,
    frame,
    lamp::{self, Lamp},
    pattern::Pattern,
};

/// A status that has not been refreshed for this long is no longer shown.
const STALE_AFTER: Duration = Duration::from_millis(1500);
/// Time after which a failed light is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// How long the thread sleeps while there is no status.
const IDLE_WAIT: Duration = Duration::from_secs(3600);

/// A light that plays the last status it was given. Dropping it turns the light off and releases it.
#[derive(Debug)]
pub struct Player {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    inbox: Mutex<Inbox>,
    wake: Condvar,
}

#[derive(Debug, Default)]
struct Inbox {
    status: Option<(Light, Instant)>,
    /// Whether a new status is waiting to be shown. A status may arrive while the thread is writing to the lamp.
    unread: bool,
    stop: bool,
    /// The lamp's current error, or `None` if the lamp works.
    problem: Option<String>,
}

/// Opens the lamp, or reopens it after a failure. Returns `None` if no light is configured.
type OpenFn = Box<dyn FnMut() -> Result<Option<Box<dyn Lamp>>, LightError> + Send>;

impl Player {
    /// Starts a player for the configured light under `root`.
    ///
    /// A failed light is retried every minute. `on_error` is called once, and not again until the light has recovered.
    ///
    /// # Errors
    ///
    /// If the thread cannot be spawned.
    pub fn start(
        config: LightConfig,
        root: PathBuf,
        on_error: impl Fn(LightError) + Send + 'static,
    ) -> io::Result<Self> {
        Self::spawn(Box::new(move || lamp::open(&config, &root)), on_error)
    }

    /// Starts a player for `lamp`.
    ///
    /// # Errors
    ///
    /// If the thread cannot be spawned.
    pub fn with_lamp(
        lamp: Box<dyn Lamp>,
        on_error: impl Fn(LightError) + Send + 'static,
    ) -> io::Result<Self> {
        let mut lamp = Some(lamp);
        Self::spawn(Box::new(move || Ok(lamp.take())), on_error)
    }

    fn spawn(open: OpenFn, on_error: impl Fn(LightError) + Send + 'static) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let thread = thread::Builder::new()
            .name("light".to_owned())
            .stack_size(128 * 1024)
            .spawn({
                let shared = Arc::clone(&shared);
                move || shared.play(OpenLamp::new(open), &on_error)
            })?;
        Ok(Self {
            shared,
            thread: Some(thread),
        })
    }

    /// Sets the status to show. Call this at least once a second, or the light turns off.
    pub fn set(&self, status: Light) {
        let mut inbox = self.shared.lock();
        inbox.status = Some((status, Instant::now()));
        inbox.unread = true;
        drop(inbox);
        self.shared.wake.notify_one();
    }

    /// Returns the lamp's current error, or `None` if the lamp works.
    pub fn problem(&self) -> Option<String> {
        self.shared.lock().problem.clone()
    }
}

impl Drop for Player {
    fn drop(&mut self) {
        self.shared.lock().stop = true;
        self.shared.wake.notify_one();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Inbox> {
        self.inbox.lock()
    }

    fn play(&self, mut lamp: OpenLamp, on_error: &dyn Fn(LightError)) {
        let started = Instant::now();
        let mut animator = Animator::default();
        let mut inbox = self.lock();
        while !inbox.stop {
            let latest = inbox
                .status
                .as_ref()
                .map(|(status, when)| (status, when.saturating_duration_since(started)));
            let now = started.elapsed();
            let (frame, wait) = animator.at(latest, now);
            inbox.unread = false;
            drop(inbox);
            if let Some(error) = lamp.show(&frame, now) {
                self.lock().problem = Some(api::text::with_causes(&error));
                on_error(error);
            }
            let took = started.elapsed().saturating_sub(now);
            inbox = self.lock();
            if !lamp.error_reported {
                inbox.problem = None;
            }
            let wait = wait.saturating_sub(took);
            self.wake
                .wait_while_for(&mut inbox, |inbox| !inbox.unread && !inbox.stop, wait);
        }
    }
}

/// Schedules frames. It restarts the pattern when the signal changes, turns the light off when the status is stale, and
/// limits flashes to three per second.
#[derive(Debug, Default)]
struct Animator {
    /// The current signal and its start time.
    signal: Option<(LightSignal, Duration)>,
    shown: Frame,
    flash_limiter: FlashLimiter,
}

impl Animator {
    /// Returns the frame at `now` and how long it is valid. `latest` is the status and the time when it was last set.
    fn at(&mut self, latest: Option<(&Light, Duration)>, now: Duration) -> (Frame, Duration) {
        let Some((status, refreshed_at)) = latest else {
            return (Frame::DARK, IDLE_WAIT);
        };
        let stale_in = (refreshed_at + STALE_AFTER).saturating_sub(now);
        if stale_in.is_zero() {
            (self.signal, self.shown) = (None, Frame::DARK);
            self.flash_limiter.record(&self.shown, now);
            return (Frame::DARK, IDLE_WAIT);
        }
        let since = match self.signal {
            Some((previous, since)) if Pattern::of(status.says) == Pattern::of(previous) => since,
            _ => now,
        };
        self.signal = Some((status.says, since));
        let frame = frame(status, now - since);
        let wait = changes_in(status, now - since).min(stale_in);
        if let Some(delay) = self.flash_limiter.required_delay(&frame, now) {
            return (self.shown, wait.min(delay));
        }
        self.flash_limiter.record(&frame, now);
        self.shown = frame;
        (frame, wait)
    }
}

/// Keeps a lamp open, and handles its errors.
struct OpenLamp {
    open: OpenFn,
    lamp: Option<Box<dyn Lamp>>,
    shown: Option<Frame>,
    /// When to reopen the lamp, or `None` while it works.
    retry_at: Option<Duration>,
    error_reported: bool,
}

impl OpenLamp {
    fn new(open: OpenFn) -> Self {
        Self {
            open,
            lamp: None,
            shown: None,
            retry_at: Some(Duration::ZERO),
            error_reported: false,
        }
    }

    /// Shows `frame` if it differs from the last one. If the lamp keeps failing, only the first error is returned.
    fn show(&mut self, frame: &Frame, now: Duration) -> Option<LightError> {
        if self.retry_at.is_some_and(|at| now >= at) {
            self.retry_at = None;
            match (self.open)() {
                Ok(lamp) => self.lamp = lamp,
                Err(error) => return self.failed(error, now),
            }
        }
        let lamp = self.lamp.as_mut()?;
        if self.shown == Some(*frame) && lamp.keeps_frame() {
            return None;
        }
        match lamp.show(frame) {
            Ok(()) => {
                self.shown = Some(*frame);
                self.error_reported = false;
                None
            }
            Err(error) => self.failed(error, now),
        }
    }

    fn failed(&mut self, error: LightError, now: Duration) -> Option<LightError> {
        self.lamp = None;
        self.shown = None;
        self.retry_at = Some(now + RETRY_INTERVAL);
        (!std::mem::replace(&mut self.error_reported, true)).then_some(error)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;
    use crate::light::{Rgb, lamp::Memory};
    use api::{
        FunctionName,
        nodes::light::{Glow, ReplicaLight},
    };

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Plays each signal from its start time in milliseconds, and samples a frame every 10 ms for ten seconds.
    fn play_signals(schedule: &[(u64, LightSignal)]) -> Vec<Frame> {
        let schedule: Vec<_> = schedule
            .iter()
            .map(|(at, signal)| (*at, Light::of(*signal)))
            .collect();
        play_statuses(&schedule)
    }

    fn play_statuses(schedule: &[(u64, Light)]) -> Vec<Frame> {
        let mut animator = Animator::default();
        (0..10_000)
            .step_by(10)
            .map(|time| {
                let status = schedule
                    .iter()
                    .rfind(|(at, _)| *at <= time)
                    .map(|(_, status)| status);
                animator.at(status.map(|status| (status, ms(time))), ms(time)).0
            })
            .collect()
    }

    /// Returns the highest number of flashes in one second on any LED or the whole strip. A flash is a rise of more
    /// than 25%.
    fn flashes_in_worst_second(frames: &[Frame]) -> usize {
        let sum = |frame: &Frame| frame.strip.iter().map(|pixel| pixel.luminance()).sum();
        let led = |frame: &Frame| u32::from(frame.level);
        let colour = |frame: &Frame| frame.colour.luminance();
        let pixels = (0..8).map(|n| flashes_of(frames, |frame| frame.strip[n].luminance()));
        pixels
            .chain([
                flashes_of(frames, sum),
                flashes_of(frames, led),
                flashes_of(frames, colour),
            ])
            .max()
            .unwrap()
    }

    fn flashes_of(frames: &[Frame], part: impl Fn(&Frame) -> u32) -> usize {
        let (mut low, mut peak, mut flashes) = (0, 0, Vec::new());
        for (n, value) in frames.iter().map(part).enumerate() {
            low = low.min(value);
            if value * 4 > low * 5 && peak == 0 {
                flashes.push(n);
                peak = value;
            }
            if peak > 0 {
                peak = peak.max(value);
                if value * 5 < peak * 4 {
                    (low, peak) = (value, 0);
                }
            }
        }
        let within = |from: usize| flashes.iter().filter(|n| (from..from + 100).contains(n)).count();
        flashes.iter().map(|from| within(*from)).max().unwrap_or(0)
    }

    #[test]
    fn pattern_starts_when_the_signal_is_set_and_repeats() {
        let frames = play_signals(&[(330, LightSignal::Identify)]);
        let lit = |time: usize| frames[time / 10].level > 0;
        assert!(!lit(320) && lit(330) && lit(570) && !lit(580) && lit(830));
    }

    #[test]
    fn call_rate_change_does_not_restart_the_pattern() {
        let working = |calls_per_second| Light {
            calls_per_second,
            ..Light::of(LightSignal::Working)
        };
        let frames = play_statuses(&[(0, working(1.0)), (500, working(50.0))]);
        assert!(frames[40].level < frames[60].level);
        assert_eq!((frames[84].level > 0, frames[86].level > 0), (true, false));
    }

    #[test]
    fn rapid_signal_changes_flash_at_most_three_times_per_second() {
        for interval in [20, 50, 90, 130, 170, 250, 330, 410] {
            for one in LightSignal::ALL.iter().copied() {
                for other in LightSignal::ALL.iter().copied() {
                    let schedule: Vec<_> = (0..10_000 / interval)
                        .map(|n| (n * interval, if n % 2 == 0 { one } else { other }))
                        .collect();
                    assert!(
                        flashes_in_worst_second(&play_signals(&schedule)) <= 3,
                        "{one:?} {other:?} {interval}"
                    );
                }
            }
        }
    }

    #[test]
    fn rapid_replica_changes_flash_at_most_three_times_per_second() {
        let status = |signal: LightSignal, replicas: usize| Light {
            replicas: vec![
                ReplicaLight {
                    function: FunctionName::new("figlet", "").unwrap(),
                    glow: Glow::Ready
                };
                replicas
            ],
            ..Light::of(signal)
        };
        for interval in [40, 90, 130, 160, 250, 330, 410] {
            let schedule: Vec<_> = (0..10_000 / interval)
                .map(|n| match n % 2 {
                    0 => (n * interval, status(LightSignal::Joined, 1)),
                    _ => (n * interval, status(LightSignal::Starting, 7)),
                })
                .collect();
            let frames = play_statuses(&schedule);
            assert!(flashes_in_worst_second(&frames) <= 3, "{interval}");
            assert!(
                frames.iter().any(|frame| frame.strip[5] != Rgb::OFF),
                "the replicas are still shown"
            );
        }
    }

    #[test]
    fn stale_status_turns_the_light_off_within_two_seconds() {
        let status = Light::of(LightSignal::Joined);
        let mut animator = Animator::default();
        let mut at = |time| animator.at(Some((&status, ms(100))), ms(time)).0;
        assert!(at(100).level > 0 && at(1500).level > 0);
        assert_eq!((at(1700), at(9000)), (Frame::DARK, Frame::DARK));
        assert!(STALE_AFTER < ms(2000));
    }

    #[test]
    fn animator_sleeps_until_the_next_frame_or_status_expiry() {
        let status = Light::of(LightSignal::Booting);
        let mut animator = Animator::default();
        assert_eq!(animator.at(None, ms(0)).1, IDLE_WAIT);
        assert_eq!(animator.at(Some((&status, ms(0))), ms(0)).1, ms(250));
        assert_eq!(animator.at(Some((&status, ms(0))), ms(1400)).1, ms(100));
    }

    /// A lamp that fails once its receiver is dropped.
    struct Flaky(mpsc::Sender<Frame>);
    impl Lamp for Flaky {
        fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
            self.0.send(*frame).map_err(|_| LightError::NoPins)
        }
    }

    #[test]
    fn failed_light_is_reported_once_and_retried() {
        let (sender, receiver) = mpsc::channel();
        let mut is_broken = [true, true, false, true, false].into_iter();
        let mut lamp = OpenLamp::new(Box::new(move || match is_broken.next() {
            Some(true) => Err(LightError::NoPins),
            Some(false) => Ok(Some(Box::new(Flaky(sender.clone())))),
            None => Ok(None),
        }));
        let minutes = |n: u64| RETRY_INTERVAL * u32::try_from(n).unwrap();
        assert!(
            lamp.show(&Frame::DARK, ms(0)).is_some(),
            "the first failure is reported"
        );
        assert!(lamp.show(&Frame::DARK, ms(50)).is_none(), "too early for a retry");
        assert!(
            lamp.show(&Frame::DARK, minutes(1)).is_none(),
            "not reported twice"
        );
        assert!(lamp.show(&Frame::DARK, minutes(2)).is_none(), "works");
        assert_eq!(receiver.try_iter().count(), 1);
        assert!(lamp.show(&Frame::DARK, minutes(3)).is_none());
        assert_eq!(receiver.try_iter().count(), 0, "shown already");
        drop(receiver);
        let lit = Frame {
            level: 1,
            ..Frame::DARK
        };
        assert!(
            lamp.show(&lit, minutes(4)).is_some(),
            "a failure after recovery is reported"
        );
        assert!(lamp.show(&lit, minutes(5)).is_none());
    }

    #[test]
    fn light_turns_off_if_the_status_is_not_refreshed() {
        let memory = Memory::default();
        let player = Player::with_lamp(Box::new(memory.clone()), |error| panic!("{error}")).unwrap();
        player.set(Light::of(LightSignal::Identify));
        let mut seen = Vec::new();
        wait::until("the light to turn on", || {
            seen.extend(memory.take_frames());
            seen.iter().any(|frame: &Frame| frame.level > 0)
        });
        // The status is not refreshed, so the light turns off.
        wait::until("the light to stay dark", || {
            let frames = memory.take_frames();
            seen.extend(&frames);
            frames.is_empty() && seen.last() == Some(&Frame::DARK)
        });
        drop(player);
    }

    #[test]
    fn status_set_while_the_lamp_is_busy_is_shown_next() {
        /// A lamp that blocks until the test receives the frame.
        struct Slow(mpsc::SyncSender<Frame>);
        impl Lamp for Slow {
            fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
                self.0.send(*frame).map_err(|_| LightError::NoPins)
            }
        }
        let (sender, receiver) = mpsc::sync_channel(0);
        let player = Player::with_lamp(Box::new(Slow(sender)), |_| ()).unwrap();
        // Let the lamp block on its first frame, which is dark.
        thread::sleep(ms(50));
        player.set(Light::of(LightSignal::Joined));
        let next = || receiver.recv_timeout(wait::LIMIT).unwrap();
        let first = next();
        assert!(first.level > 0 || next().level > 0);
        drop(receiver);
    }

    #[test]
    fn player_reports_a_missing_led_only_once() {
        let (sender, receiver) = mpsc::channel();
        let root = crate::board::tests::tree(&[]);
        let player = Player::start(LightConfig::Onboard, root.path().to_owned(), move |error| {
            let _ = sender.send(error.to_string());
        })
        .unwrap();
        for _ in 0..5 {
            player.set(Light::of(LightSignal::Joined));
        }
        assert!(
            receiver
                .recv_timeout(wait::LIMIT)
                .unwrap()
                .contains("no LED named")
        );
        drop(player);
        assert_eq!(receiver.iter().count(), 0);
    }
}
