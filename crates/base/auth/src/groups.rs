//! The groups of a user, from a claim of its access token. ACLs name them as `Group:NAME`.

use std::ops::Deref;
use std::sync::Arc;

use dohle_protocol::acl::{GROUP_PREFIX, WILDCARD};
use serde_json::Value;

use crate::claim_path;
use crate::limits::{GROUP_NAME_BYTES_MAX, GROUPS_MAX};
use crate::token::TokenError;

/// Principals of the form `Group:NAME`, sorted and without duplicates. Clones share them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Groups(Arc<[String]>);

impl Groups {
    /// Reads the claim `name`, which is a list of strings or one string. If no claim has that name, it is a path such as
    /// `realm_access.roles` or `$.groups`.
    ///
    /// A token without the claim has no groups. A claim that cannot be read in full is an error, because a Deny may name the missing group.
    pub fn from_claims(claims: &Value, name: &str) -> Result<Groups, TokenError> {
        let path = claim_path::parse(name).ok_or(TokenError::GroupsMalformed)?;
        let values: &[Value] = match find_claim(claims, name, &path)? {
            Value::Null if is_omitted(claims, name) || is_omitted(claims, path[0]) => return Err(TokenError::GroupsOmitted),
            Value::Null => &[],
            Value::Array(several) => several.as_slice(),
            one => std::slice::from_ref(one),
        };
        if values.len() > GROUPS_MAX {
            return Err(TokenError::GroupsTooLarge);
        }
        let mut principals = Vec::with_capacity(values.len());
        for value in values {
            match value.as_str().ok_or(TokenError::GroupsMalformed)? {
                // No ACL can name these.
                "" | WILDCARD => {}
                group if group.len() > GROUP_NAME_BYTES_MAX => return Err(TokenError::GroupsTooLarge),
                group => principals.push(format!("{GROUP_PREFIX}{group}")),
            }
        }
        Ok(Groups::from_principals(principals))
    }

    /// Like [`Self::from_claims`], for claims as JSON text.
    pub fn from_json(claims: &str, name: &str) -> Result<Groups, TokenError> {
        Groups::from_claims(&serde_json::from_str(claims).map_err(|_| TokenError::Form)?, name)
    }

    /// The groups that another node has forwarded. Principals of other types are dropped.
    pub fn from_principals(mut principals: Vec<String>) -> Groups {
        principals.retain(|principal| principal.starts_with(GROUP_PREFIX));
        principals.sort_unstable();
        principals.dedup();
        Groups(principals.into())
    }
}

impl Deref for Groups {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.0
    }
}

/// Returns null for a missing claim.
fn find_claim<'a>(claims: &'a Value, name: &str, path: &[&str]) -> Result<&'a Value, TokenError> {
    if let Some(claim) = claims.get(name) {
        return Ok(claim);
    }
    path.iter().try_fold(claims, |parent, &key| match parent {
        Value::Object(_) | Value::Null => Ok(&parent[key]),
        _ => Err(TokenError::GroupsMalformed),
    })
}

/// Whether the provider has replaced the claim with a reference (OpenID Connect Core, 5.6.2). Entra ID does so for users with many
/// groups, or sets `hasgroups`.
fn is_omitted(claims: &Value, name: &str) -> bool {
    !claims["_claim_names"][name].is_null() || name == "groups" && claims["hasgroups"] == true
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::*;

    fn read(claims: &Value, name: &str) -> Result<String, TokenError> {
        Groups::from_claims(claims, name).map(|groups| groups.join(" "))
    }

    #[test]
    fn a_claim_is_a_list_or_one_name_and_may_be_nested() {
        for (claims, name, expected) in [
            (json!({"groups": ["b", "a", "b", "", "*"]}), "groups", "Group:a Group:b"),
            (json!({"groups": "a,b"}), "groups", "Group:a,b"),
            (json!({"groups": null}), "groups", ""),
            (json!({}), "realm.roles", ""),
            (json!({"realm": {"roles": ["a"]}}), "realm.roles", "Group:a"),
            (json!({"https://a.example/groups": ["a"]}), "https://a.example/groups", "Group:a"),
            (json!({"groups": ["a"]}), "$.groups", "Group:a"),
            (json!({"a.b": {"roles": ["a"]}}), "$['a.b'].roles[*]", "Group:a"),
            (json!({"roles": ["a"], "_claim_names": {"groups": "src1"}}), "roles", "Group:a"),
        ] {
            assert_eq!(read(&claims, name).as_deref(), Ok(expected), "{claims}");
        }
    }

    #[test]
    fn a_claim_that_cannot_be_read_in_full_is_an_error() {
        let largest = vec!["n".repeat(GROUP_NAME_BYTES_MAX); GROUPS_MAX];
        assert!(read(&json!({"groups": largest}), "groups").is_ok());
        for (claims, error) in [
            (json!({"groups": ["a", 1]}), TokenError::GroupsMalformed),
            (json!({"groups": {"a": true}}), TokenError::GroupsMalformed),
            (json!({"groups": vec!["a"; GROUPS_MAX + 1]}), TokenError::GroupsTooLarge),
            (json!({"groups": "n".repeat(GROUP_NAME_BYTES_MAX + 1)}), TokenError::GroupsTooLarge),
            (json!({"_claim_names": {"groups": "src1"}}), TokenError::GroupsOmitted),
            (json!({"hasgroups": true}), TokenError::GroupsOmitted),
        ] {
            assert_eq!([read(&claims, "groups"), read(&claims, "$.groups")], [Err(error), Err(error)]);
        }
        assert_eq!(read(&json!({"realm": ["a"]}), "realm.roles"), Err(TokenError::GroupsMalformed));
    }

    #[test]
    fn a_forwarded_user_is_not_a_group() {
        let groups = Groups::from_principals(vec!["User:admin".to_owned(), "Group:a".to_owned()]);
        assert_eq!(groups.join(" "), "Group:a");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7519), ..ProptestConfig::default() })]

        #[test]
        fn every_name_becomes_a_group_and_survives_forwarding(names in prop::collection::vec(".{2,12}", 0..8)) {
            let groups = Groups::from_claims(&json!({"groups": names}), "groups").unwrap();
            for name in &names {
                let principal = format!("Group:{name}");
                prop_assert!(groups.contains(&principal));
            }
            prop_assert_eq!(Groups::from_principals(groups.to_vec()), groups);
        }
    }
}
