//! The names of months, days and halves of a day, in English and in the agent's locale.

use dohle_agent_config::Outside;
use pure_rust_locales::{Locale, locale_match};

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// The locale's names, each with its place in the year, the week or the day.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TimeNames {
    months: Names,
    days: Names,
    halves: Names,
}

/// In lower case and without a final period. The longest come first.
type Names = Vec<(String, usize)>;

impl TimeNames {
    /// As in Java, the locale is that of `-Duser.language` and `-Duser.country`, or else of the environment. The error is an unknown language.
    pub(super) fn local(outside: &Outside) -> Result<TimeNames, String> {
        if let Some(language) = outside.java_property("user.language") {
            let country = outside
                .java_property("user.country")
                .or_else(|| outside.java_property("user.region"));
            return TimeNames::of(language, country.unwrap_or_default()).ok_or_else(|| format!("-Duser.language={language}"));
        }
        let mut values = ["LC_ALL", "LC_TIME", "LANG"]
            .into_iter()
            .filter_map(|name| outside.environment.get(name));
        let mut parts = values
            .find(|value| !value.is_empty())
            .map_or("", String::as_str)
            .split(['_', '.', '@']);
        let (language, country) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        Ok(TimeNames::of(language, country).unwrap_or_default())
    }

    /// The library has no locales without a country, so any country of the language may stand in.
    pub(super) fn of(language: &str, country: &str) -> Option<TimeNames> {
        let all = ('A'..='Z').flat_map(|first| ('A'..='Z').map(move |second| String::from_iter([first, second])));
        let mut countries = [country.to_uppercase(), language.to_uppercase()].into_iter().chain(all);
        let locale: Locale = countries.find_map(|country| format!("{}_{country}", language.to_lowercase()).parse().ok())?;
        Some(TimeNames {
            months: names(&[
                locale_match!(locale => LC_TIME::MON),
                locale_match!(locale => LC_TIME::ABMON),
                locale_match!(locale => LC_TIME::ALT_MON).unwrap_or_default(),
            ]),
            days: names(&[locale_match!(locale => LC_TIME::DAY), locale_match!(locale => LC_TIME::ABDAY)]),
            halves: names(&[locale_match!(locale => LC_TIME::AM_PM)]),
        })
    }

    /// Takes the name of a month from the front, and returns its number.
    pub(super) fn month(&self, rest: &mut &str) -> Option<i32> {
        let english = || {
            MONTHS
                .iter()
                .position(|month| rest.get(..3).is_some_and(|start| start.eq_ignore_ascii_case(month)))
        };
        let (index, length) = find(&self.months, rest).or_else(|| Some((english()?, 3)))?;
        // Abbreviations differ in length, as `Sep` and `Sept` do.
        *rest = rest[length..].trim_start_matches(|letter: char| letter.is_ascii_alphabetic());
        Some(index as i32 + 1)
    }

    /// The name of a day says nothing new, so any word will do.
    pub(super) fn skip_day(&self, rest: &mut &str) {
        *rest = match find(&self.days, rest) {
            Some((_, length)) => rest[length..].trim_start_matches(|letter: char| letter.is_ascii_alphabetic()),
            None => rest.trim_start_matches(char::is_alphabetic),
        };
    }

    /// Takes AM or PM from the front.
    pub(super) fn is_afternoon(&self, rest: &mut &str) -> Option<bool> {
        let english = || {
            ["am", "pm"]
                .iter()
                .position(|half| rest.get(..2).is_some_and(|start| start.eq_ignore_ascii_case(half)))
        };
        let (index, length) = find(&self.halves, rest).or_else(|| Some((english()?, 2)))?;
        *rest = &rest[length..];
        Some(index == 1)
    }
}

fn names(lists: &[&[&str]]) -> Names {
    let named = |(index, name): (usize, &&str)| (name.trim().trim_end_matches('.').to_lowercase(), index);
    let mut names: Names = lists.iter().flat_map(|list| list.iter().enumerate().map(named)).collect();
    names.retain(|(name, _)| !name.is_empty());
    names.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
    names
}

/// The place and the length of the name that `text` begins with.
fn find(names: &Names, text: &str) -> Option<(usize, usize)> {
    let begins = |name: &str| {
        text.get(..name.len())
            .is_some_and(|start| start.chars().flat_map(char::to_lowercase).eq(name.chars()))
    };
    names
        .iter()
        .find(|(name, _)| begins(name))
        .map(|(name, index)| (*index, name.len()))
}
