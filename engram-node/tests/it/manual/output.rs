//! Compares the output that a page shows with real output. CONTRIBUTING.md has the rules.

/// A model's scores differ between processors, and scaling them to the best hit widens the difference.
const SCORE_TOLERANCE: f64 = 0.1;
const TIME_UNITS: [&str; 7] = ["ns", "µs", "us", "ms", "s", "min", "h"];
/// A shorter hexadecimal word may be a count.
const ID_DIGITS_MIN: usize = 12;

/// Whether the lines of `shown` stand together in `printed`. An empty `shown` needs empty output.
pub fn contains(printed: &str, shown: &str) -> bool {
    let (printed, shown) = (lines(printed), lines(shown));
    if shown.is_empty() {
        return printed.is_empty();
    }
    let mut parts = printed.windows(shown.len());
    parts.any(|part| part.iter().zip(&shown).all(|(a, b)| same_line(a, b)))
}

fn lines(text: &str) -> Vec<Vec<&str>> {
    let lines = text.lines().map(words);
    lines.filter(|line| !line.is_empty()).collect()
}

/// Splits at spaces and punctuation. A duration becomes one word, whatever its value and unit.
fn words(line: &str) -> Vec<&str> {
    let mut words: Vec<&str> = Vec::new();
    for word in line.split(|c: char| c.is_whitespace() || ",;()\"".contains(c)) {
        let word = word.trim_end_matches(['.', ':']);
        let unit = word.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
        let follows_number = words.last().is_some_and(|it| it.parse::<f64>().is_ok());
        if TIME_UNITS.contains(&word) && follows_number {
            words.pop();
            words.push("<duration>");
        } else if TIME_UNITS.contains(&unit) && unit != word {
            words.push("<duration>");
        } else if !word.is_empty() {
            words.push(word);
        }
    }
    words
}

fn same_line(printed: &[&str], shown: &[&str]) -> bool {
    printed.len() == shown.len() && printed.iter().zip(shown).all(|(a, b)| same_word(a, b))
}

fn same_word(printed: &str, shown: &str) -> bool {
    if let Some(start) = shown.strip_suffix('…') {
        return printed.starts_with(start);
    }
    if let (Some(printed), Some(shown)) = (score(printed), score(shown)) {
        return (printed - shown).abs() <= SCORE_TOLERANCE;
    }
    printed == shown
        || (is_time_or_address(printed) && is_time_or_address(shown))
        || (is_generated_id(printed) && is_generated_id(shown))
}

fn score(word: &str) -> Option<f64> {
    word.parse::<f64>().ok().filter(|_| word.contains('.'))
}

/// Both have a colon between digits.
fn is_time_or_address(word: &str) -> bool {
    let mut triples = word.as_bytes().windows(3);
    triples.any(|it| matches!(it, [b'0'..=b'9', b':', b'0'..=b'9']))
}

/// A UUID, or a hash with or without a prefix.
fn is_generated_id(word: &str) -> bool {
    let mut runs = word.split(|c: char| !c.is_ascii_hexdigit());
    runs.any(|run| run.len() >= ID_DIGITS_MIN)
}

#[test]
fn what_varies_between_runs_does_not_count() {
    for (printed, shown) in [
        ("added\nID    N\n\ntea   1\ndone", "ID N\ntea 1"),
        (
            "(score 0.3996, vector -0.0010)",
            "(score 0.4012, vector 0.0020)",
        ),
        ("1 row in 980ms", "1 row in 1.2 s"),
        ("at 2027-01-01T03:09:41Z", "at 2026-05-01T12:00:00Z"),
        ("on 127.0.0.1:23004", "on 127.0.0.1:7400"),
        ("a.md#0123456789abcdef", "a.md#fedcba9876543210"),
        ("cur_1f on 2027-01-01", "cur_… on …"),
    ] {
        assert!(contains(printed, shown), "{shown}");
    }
}

#[test]
fn words_counts_dates_scores_and_order_count() {
    for (printed, shown) in [
        ("fused 1.0", "relevance 1.0"),
        ("2 rows", "3 rows"),
        ("from 2024-03-01", "from 2024-03-02"),
        ("score 0.4000", "score 0.6000"),
        ("a\nb", "b\na"),
        ("a\nb\nc", "a\nc"),
        ("a b", "a"),
        ("", "a"),
        ("a", ""),
    ] {
        assert!(!contains(printed, shown), "{shown}");
    }
}
