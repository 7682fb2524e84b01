//! Generates lesson codes. A code is two words that are easy to read out, spell and type.

/// The choices for the first word of a code.
const ADJECTIVES: &str = "\
    amber azure bold brave breezy bright brisk bronze busy calm cheery chilly clean clear clever cloudy comic \
    cool copper coral cosy crimson crisp curly daring dreamy eager early easy elegant fair famous fancy fast \
    festive fine fluffy fresh frosty funny gentle giant glad golden good grand great green handy happy honest \
    humble indigo jazzy jolly joyful keen kind lemon light lilac little lively loyal lucky magic mellow merry \
    mighty mint misty modern neat nimble noble olive orange patient pearl perky polite proud purple quick quiet \
    rapid ready regal royal ruby rustic sandy scarlet shiny silent silky silver simple sleepy smart smooth \
    snowy solar solid speedy spotty steady stormy strong sturdy sunny super swift tall teal tidy tiny topaz \
    velvet vivid warm wavy windy wise witty young zesty zippy";

/// The choices for the second word of a code.
const ANIMALS: &str = "\
    badger bear beetle bison bunny camel canary cheetah condor corgi cougar coyote crab crane cricket crow \
    curlew deer dingo dolphin donkey dove dragon duck eagle egret elk emu falcon ferret finch firefly fox frog \
    gazelle gecko gerbil giraffe goat goose gopher hamster hare hawk heron hippo horse husky ibex ibis iguana \
    impala jackal jaguar kestrel kitten kiwi koala lark lemur leopard lion lizard llama lobster lynx macaw \
    magpie mammoth marlin marmot marten meerkat minnow mole moose moth mouse narwhal newt ocelot octopus okapi \
    oriole osprey ostrich otter owl oyster panda panther parrot pelican penguin pigeon plover pony puffin puma \
    puppy quail rabbit raccoon raven robin salmon seal shark sheep sloth snail sparrow squid stork swan tapir \
    tiger toad toucan trout turtle walrus whale wolf wombat wren yak zebra";

/// The number of words in each list. It is a power of two, so that all words are equally likely.
const WORDS: u8 = 128;

/// Returns one of 16,384 random codes, such as `silver-otter`. That number is enough, because an attacker gets one
/// guess per second and would gain only a pupil's access.
pub(super) fn generate() -> String {
    let mut bytes = [0; 2];
    getrandom::fill(&mut bytes).expect("the kernel has random numbers");
    let [first, second] = bytes.map(|byte| usize::from(byte % WORDS));
    let word = |list: &'static str, number| list.split_whitespace().nth(number).unwrap_or_default();
    format!("{}-{}", word(ADJECTIVES, first), word(ANIMALS, second))
}

/// Normalises a code for comparison by keeping only its letters, in lower case. `Silver Otter` becomes `silverotter`.
pub(super) fn normalise(code: &str) -> String {
    let letters = code.chars().filter(char::is_ascii_alphabetic);
    letters.map(|letter| letter.to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn generated_codes_consist_of_two_short_words() {
        for list in [ADJECTIVES, ANIMALS] {
            let words: BTreeSet<&str> = list.split_whitespace().collect();
            assert_eq!(words.len(), usize::from(WORDS));
            for word in words {
                assert!((3..=7).contains(&word.len()), "{word}");
                assert!(word.bytes().all(|letter| letter.is_ascii_lowercase()), "{word}");
            }
        }
        let generated: BTreeSet<String> = (0..20).map(|_| generate()).collect();
        assert!(generated.len() > 10, "{generated:?}");
        assert!(
            generated.iter().all(|code| code.split('-').count() == 2),
            "{generated:?}"
        );
    }

    #[test]
    fn code_comparison_ignores_case_spaces_and_punctuation() {
        for typed in [
            "silver-otter",
            " Silver Otter ",
            "SILVEROTTER",
            "silver\u{2013}otter.",
        ] {
            assert_eq!(normalise(typed), normalise("silver-otter"));
        }
        assert_ne!(normalise("silver"), normalise("silver-otter"));
    }
}
