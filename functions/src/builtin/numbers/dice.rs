//! `dice`: rolls dice. For example, `2d6+1` rolls two six-sided dice and adds one.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

pub(crate) fn handle(call: &Call) -> Reply {
    let input = if call.body.is_empty() && call.option("text").is_none() {
        "1d6"
    } else {
        call.line("a dice roll such as 2d6+1")?.trim()
    };
    let roll = Roll::read(input).ok_or_else(|| {
        CallError::new(format!(
            "`{input}` is not a valid dice roll. For example, 2d6+1 rolls two six-sided dice and adds 1. \
             You can roll up to 100 dice with up to 1000 sides."
        ))
    })?;
    let seed = call.option("seed").map_or_else(now, |text| {
        // Hash the text, so that any string works as a seed.
        text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        })
    });
    Ok(CallResponse::text(roll.outcome(&mut Rng(seed))))
}

/// Derives a seed from the clock and the process id, which is random enough for games.
fn now() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::from(now.subsec_nanos()) << 32 ^ now.as_secs() ^ u64::from(std::process::id()) << 16
}

/// The dice to roll.
#[derive(Debug, PartialEq, Eq)]
struct Roll {
    dice: u32,
    sides: u32,
    modifier: i32,
}

impl Roll {
    fn read(text: &str) -> Option<Self> {
        let (dice, rest) = text.split_once(['d', 'D', 'w', 'W'])?;
        let (sides, modifier) = match rest.find(['+', '-']) {
            Some(sign) => (&rest[..sign], rest[sign..].parse().ok()?),
            None => (rest, 0),
        };
        let dice = if dice.is_empty() { 1 } else { dice.parse().ok()? };
        let sides = sides.parse().ok()?;
        let in_range =
            (1..=100).contains(&dice) && (2..=1000).contains(&sides) && (-1000..=1000).contains(&modifier);
        in_range.then_some(Self {
            dice,
            sides,
            modifier,
        })
    }

    fn outcome(&self, rng: &mut Rng) -> String {
        let rolls: Vec<u32> = (0..self.dice).map(|_| rng.up_to(self.sides)).collect();
        let sum = i64::from(rolls.iter().sum::<u32>()) + i64::from(self.modifier);
        let mut text = rolls.iter().map(u32::to_string).collect::<Vec<_>>().join(" + ");
        match self.modifier {
            0 => {}
            modifier if modifier > 0 => text += &format!(" + {modifier}"),
            modifier => text += &format!(" - {}", -modifier),
        }
        if self.dice > 1 || self.modifier != 0 {
            text += &format!(" = {sum}");
        }
        text + "\n"
    }
}

/// Pseudo-random numbers from a seed (SplitMix64).
struct Rng(u64);

impl Rng {
    fn up_to(&mut self, sides: u32) -> u32 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;
        // Scale the upper 32 bits to the number of sides.
        u32::try_from(((mixed >> 32) * u64::from(sides)) >> 32).unwrap_or_default() + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dice_notation_is_parsed() {
        let roll = |dice, sides, modifier| {
            Some(Roll {
                dice,
                sides,
                modifier,
            })
        };
        assert_eq!(Roll::read("d6"), roll(1, 6, 0));
        assert_eq!(Roll::read("3D20-2"), roll(3, 20, -2));
        for text in ["", "6", "0d6", "2d1", "101d6", "2d6+", "2d6+1+1"] {
            assert_eq!(Roll::read(text), None, "{text}");
        }
    }

    #[test]
    fn every_side_comes_up_about_equally_often() {
        let mut counts = [0_u32; 6];
        let mut rng = Rng(1);
        for _ in 0..60_000 {
            counts[usize::try_from(rng.up_to(6) - 1).unwrap()] += 1;
        }
        assert!(
            counts.iter().all(|count| (9_500..10_500).contains(count)),
            "{counts:?}"
        );
    }
}
