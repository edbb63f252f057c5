//! Formats responses like ZooKeeper's shell.

use dohle_keeper_client::messages::{Acl, Id, Stat, WatcherEvent, perms};
use dohle_text::date_format::java_date_ms;

const PERMISSIONS: [(char, i32); 5] = [
    ('c', perms::CREATE),
    ('d', perms::DELETE),
    ('r', perms::READ),
    ('w', perms::WRITE),
    ('a', perms::ADMIN),
];

pub(super) fn stat(stat: &Stat) -> String {
    format!(
        "cZxid = {}\nctime = {}\nmZxid = {}\nmtime = {}\npZxid = {}\ncversion = {}\ndataVersion = {}\naclVersion = {}\nephemeralOwner = 0x{:x}\n\
         dataLength = {}\nnumChildren = {}\n",
        stat.czxid,
        java_date_ms(stat.ctime),
        stat.mzxid,
        java_date_ms(stat.mtime),
        stat.pzxid,
        stat.cversion,
        stat.version,
        stat.aversion,
        stat.ephemeral_owner,
        stat.data_length,
        stat.num_children
    )
}

/// Sixteen bytes a row, in a frame. Empty data has no frame.
pub(super) fn hex_dump(data: &[u8]) -> String {
    if data.is_empty() {
        return String::new();
    }
    let (indent, bar) = (" ".repeat(9), "-".repeat(49));
    let rule = format!("+--------+{bar}+{}+", "-".repeat(16));
    let digits = Vec::from_iter((0..16).map(|digit| format!("{digit:2x}"))).join(" ");
    let mut lines = vec![format!("{indent}+{bar}+"), format!("{indent}| {digits} |"), rule.clone()];
    for (index, row) in data.chunks(16).enumerate() {
        let hex = Vec::from_iter(row.iter().map(|byte| format!("{byte:02x}"))).join(" ");
        let shown = |byte: &u8| if (b' '..=b'~').contains(byte) { char::from(*byte) } else { '.' };
        lines.push(format!(
            "|{:08x}| {hex:47} |{:16}|",
            index * 16,
            String::from_iter(row.iter().map(shown))
        ));
    }
    lines.push(rule);
    lines.join("\n")
}

pub(super) fn acl(acl: &[Acl]) -> String {
    let entry = |entry: &Acl| {
        let letters: String = PERMISSIONS
            .iter()
            .filter(|(_, bit)| entry.perms & bit != 0)
            .map(|(letter, _)| letter)
            .collect();
        format!("'{},'{}\n: {letters}\n", entry.id.scheme, entry.id.id)
    };
    acl.iter().map(entry).collect()
}

/// `scheme:id:permissions` between commas; the id may have colons.
pub(super) fn parse_acl(text: &str) -> Result<Vec<Acl>, String> {
    let entry = |text: &str| {
        let (scheme, rest) = text.split_once(':')?;
        let (id, letters) = rest.rsplit_once(':')?;
        let bits: Option<Vec<i32>> = letters
            .chars()
            .map(|letter| PERMISSIONS.iter().find(|(known, _)| *known == letter).map(|(_, bit)| *bit))
            .collect();
        Some(Acl {
            perms: bits?.into_iter().fold(0, |all, bit| all | bit),
            id: Id {
                scheme: scheme.to_owned(),
                id: id.to_owned(),
            },
        })
    };
    let wrong = |part: &str| format!("{part} does not have the form scheme:id:perm, where perm is some of the letters cdrwa");
    text.split(',').map(|part| entry(part).ok_or_else(|| wrong(part))).collect()
}

pub(super) fn event(event: &WatcherEvent) -> String {
    let kind = match event.kind {
        1 => "NodeCreated",
        2 => "NodeDeleted",
        3 => "NodeDataChanged",
        4 => "NodeChildrenChanged",
        _ => "None",
    };
    format!("\nWATCHER::\n\nWatchedEvent state:SyncConnected type:{kind} path:{}", event.path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_access_control_list_is_read_as_it_is_written() {
        let list = parse_acl("world:anyone:r,digest:me:hash=:cdrwa").unwrap();
        assert_eq!(acl(&list), "'world,'anyone\n: r\n'digest,'me:hash=\n: cdrwa\n");
        for wrong in ["", "world:r", "world:anyone:x"] {
            assert!(parse_acl(wrong).unwrap_err().contains("scheme:id:perm"));
        }
    }
}
