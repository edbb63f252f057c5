//! `ipFilterRules`: which senders may connect, such as `allow:ip:10.1.*,allow:name:localhost,deny:ip:*`.
//!
//! As in Flume, the first rule that matches decides, and a sender that matches none is allowed.

use std::net::IpAddr;

use crate::host_names::HostNames;
use crate::pattern::Pattern;
use crate::settings::Settings;
use crate::this_machine;

const RULES: &str = "ipFilterRules";

/// The default allows everyone.
#[derive(Default)]
pub(super) struct IpFilter {
    rules: Vec<Rule>,
    names: HostNames,
}

struct Rule {
    allows: bool,
    senders: Senders,
}

enum Senders {
    Address(Pattern),
    Name(Pattern),
    ThisMachine,
}

impl IpFilter {
    pub(super) fn read(settings: &mut Settings) -> IpFilter {
        let mut filter = IpFilter::default();
        let has_rules = settings.optional(RULES).is_some();
        if !settings.flag("ipFilter", has_rules) {
            return filter;
        }
        for text in settings
            .pattern(RULES)
            .unwrap_or_else(|| settings.text(RULES))
            .split_terminator(',')
        {
            if matches_no_address(text) {
                let advice = "write IPv6 addresses with all eight groups in lower case, and host names after :name:";
                let reason = format!("the rule {:?} never matches; {advice}", text.trim());
                match text.trim().starts_with("deny") {
                    true => settings.refuse(RULES, reason),
                    false => settings.warn(RULES, reason),
                }
            }
            match Rule::parse(text.trim()) {
                Ok(rule) => filter.rules.push(rule),
                Err(reason) => settings.refuse(RULES, format!("the rule {:?} {reason}", text.trim())),
            }
        }
        filter
    }

    pub(super) fn allows(&self, sender: IpAddr) -> bool {
        let sender = sender.to_canonical();
        for rule in &self.rules {
            let (pattern, text) = match &rule.senders {
                Senders::ThisMachine if sender.is_loopback() || sender.to_string() == this_machine::address() => return rule.allows,
                Senders::ThisMachine => continue,
                Senders::Address(pattern) => (pattern, as_in_java(sender)),
                Senders::Name(pattern) => (pattern, self.names.of(sender)),
            };
            match pattern.is_match(&text, "ipFilter rejects the connection") {
                Ok(true) => return rule.allows,
                Ok(false) => {}
                Err(_) => return false,
            }
        }
        // An `allow` at the end makes sense only if the others are denied.
        self.rules.last().is_none_or(|rule| !rule.allows)
    }
}

impl Rule {
    fn parse(text: &str) -> Result<Rule, String> {
        let parts: Vec<&str> = text.splitn(3, ':').collect();
        let [access @ ("allow" | "deny"), kind @ ("ip" | "name"), wildcard] = parts[..] else {
            return Err("must be allow or deny, then :ip: or :name:, then a pattern".to_owned());
        };
        // Flume takes these, and they never match: a deny rule would let everyone in.
        if wildcard.is_empty() || wildcard.contains(['/', ' ']) {
            return Err("needs a pattern with * and ?, such as 10.1.*".to_owned());
        }
        let regex = wildcard
            .replace(r"\.", ".")
            .replace('.', r"\.")
            .replace('*', ".*")
            .replace('?', ".");
        let pattern = Pattern::name(&regex).map_err(|error| format!("has an invalid pattern: {error}"))?;
        Ok(Rule {
            allows: access == "allow",
            senders: match (kind, wildcard) {
                ("ip", _) => Senders::Address(pattern),
                (_, "localhost") => Senders::ThisMachine,
                _ => Senders::Name(pattern),
            },
        })
    }
}

/// Flume accepts `deny:ip:::1` and `deny:ip:localhost`, and they deny nobody.
fn matches_no_address(rule: &str) -> bool {
    let is_foreign = |letter: char| letter.is_ascii_alphabetic() && !('a'..='f').contains(&letter);
    let wildcard = rule.split_once(":ip:").map_or("", |(_, wildcard)| wildcard);
    // The rest of Java's regular expressions works here, too.
    !wildcard.contains(['\\', '[', '|']) && (wildcard.contains("::") || wildcard.contains(is_foreign))
}

/// Java writes all eight groups of an IPv6 address.
fn as_in_java(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(rules: &str) -> (IpFilter, bool) {
        let mut settings = Settings::of_pairs("a1.sources.r1", &[(RULES, rules)]);
        (IpFilter::read(&mut settings), settings.has_errors())
    }

    #[test]
    fn the_first_matching_rule_decides() {
        for (rules, sender, is_allowed) in [
            ("allow:name:localhost, deny:ip:*", "127.0.0.1", true),
            ("allow:name:localhost, deny:ip:*", "198.51.100.7", false),
            ("deny:name:*,allow:ip:*", "127.0.0.1", false),
            ("allow:ip:10.?.*,deny:ip:*", "::ffff:10.1.2.3", true),
            ("allow:ip:10.?.*,deny:ip:*", "10.11.2.3", false),
            ("deny:ip:0:0:0:0:0:0:0:1", "::1", false),
            ("deny:ip:10.*", "110.0.0.1", true),
            ("allow:ip:10.*", "110.0.0.1", false),
            ("allow:ip:10.*", "10.0.0.1", true),
        ] {
            assert_eq!(read(rules).0.allows(sender.parse().unwrap()), is_allowed, "{rules} {sender}");
        }
    }

    #[test]
    fn allow_rules_that_never_match_get_a_warning() {
        for (rules, warnings) in [
            ("allow:ip:::1, allow:ip:2001:DB8:*, allow:ip:localhost", 3),
            (r"deny:ip:2001:db8:*, deny:ip:10.\w+.*, deny:name:web1", 0),
        ] {
            let mut settings = Settings::of_pairs("a1.sources.r1", &[("ipFilter", "true"), (RULES, rules)]);
            IpFilter::read(&mut settings);
            assert!(!settings.has_errors(), "{rules}");
            assert_eq!(settings.finish().len(), warnings, "{rules}");
        }
    }

    #[test]
    fn malformed_rules_are_errors() {
        for rules in [
            "deny",
            "block:ip:*",
            "deny:host:a",
            "deny:ip:",
            "deny:ip:10.0.0.0/8",
            "deny:ip:(",
            "deny:ip:::1",
            "deny:ip:localhost",
            ",",
        ] {
            assert!(read(rules).1, "{rules}");
        }
    }
}
