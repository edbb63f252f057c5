//! Hides the user information of the URLs in a configuration value, since it may be a password or a token.

pub(super) fn mask(value: &str) -> String {
    let mut parts = value.split("://");
    let mut masked = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_http = ["http", "https"].iter().any(|scheme| masked.to_ascii_lowercase().ends_with(scheme));
        masked.push_str("://");
        // People leave `@`, `/` and `,` in a password unescaped. In Azure's URLs, the name before the `@` is a container.
        match part.rsplit_once('@').filter(|(user, _)| is_http || user.contains(':')) {
            Some((_, host)) => masked.extend(["[hidden]@", host]),
            None => masked.push_str(part),
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_user_information_is_hidden() {
        assert_eq!(
            mask("https://ann:p@s/s,1@a:8081/x, HTTP://token@b,http://c,s3://key:secret@bucket"),
            "https://[hidden]@a:8081/x, HTTP://[hidden]@b,http://c,s3://[hidden]@bucket"
        );
        for value in [
            "",
            "1@a:9093,2@b:9093",
            "A://:1,B://b:2",
            "abfs://container@account/x",
            "file:///mnt/a@b",
        ] {
            assert_eq!(mask(value), value);
        }
    }
}
