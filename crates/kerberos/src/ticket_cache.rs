//! Reads the ticket-granting ticket from the file that `kinit` writes (MIT's format, versions 3 and 4).

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bytes::Buf;

use crate::config::Krb5Config;
use crate::crypto::Key;
use crate::error::{KerberosError, Result, ensure};
use crate::files::{self, take};
use crate::messages::Credential;
use crate::principal::Principal;

/// The path of the named cache, or of the user's default one.
pub(crate) fn locate(config: &Krb5Config, name: Option<&str>) -> Result<PathBuf> {
    let variable = std::env::var("KRB5CCNAME").ok().filter(|name| !name.is_empty());
    let uid = rustix::process::getuid().as_raw();
    let standard = format!("/tmp/krb5cc_{uid}");
    // Java ignores this setting, so the standard file is often in use where it names a keyring.
    let is_own = std::fs::metadata(&standard).is_ok_and(|file| file.uid() == uid);
    let configured = config
        .libdefault("default_ccache_name")
        .filter(|name| !is_own || files::path_of(name).is_ok());
    let name = name.or(variable.as_deref()).or(configured).unwrap_or(&standard);
    let name = name.replace("%{euid}", "%{uid}").replace("%{uid}", &uid.to_string());
    ensure!(
        !name.contains("%{"),
        "the ticket cache {name}: only %{{uid}} is expanded; set KRB5CCNAME=FILE:PATH"
    );
    let path = files::path_of(&name);
    path.map_err(|error| KerberosError::new(format!("the ticket cache {error} (set KRB5CCNAME=FILE:PATH, and run kinit)")))
}

/// An error is transient, because `kinit` can write the file again.
pub(crate) fn load(path: &Path) -> Result<Credential> {
    let loaded = files::read(path).and_then(|bytes| parse(&bytes)).and_then(|credential| {
        ensure!(
            credential.is_valid(crate::now_s()),
            "the ticket of {} has expired",
            credential.client
        );
        Ok(credential)
    });
    loaded.map_err(|error| KerberosError::new(format!("the ticket cache {}: {error}; run kinit", path.display())).transient())
}

pub(crate) fn parse(mut bytes: &[u8]) -> Result<Credential> {
    let bytes = &mut bytes;
    let version = bytes.try_get_u16()?;
    ensure!(matches!(version, 0x0503 | 0x0504), "it is not a ticket cache of version 3 or 4");
    if version == 0x0504 {
        let header_bytes = bytes.try_get_u16()?;
        take(bytes, header_bytes.into())?;
    }
    let owner = principal(bytes)?;
    let mut found = Err(KerberosError::new(format!("it has no ticket-granting ticket of {owner}")));
    while !bytes.is_empty() {
        let (client, service, encryption_type) = (principal(bytes)?, principal(bytes)?, bytes.try_get_i16()?);
        if version == 0x0503 {
            let _repeated_type = bytes.try_get_i16()?;
        }
        let key = counted(bytes)?;
        let (auth_s, start_s, end_s) = (bytes.try_get_u32()?, bytes.try_get_u32()?, bytes.try_get_u32()?);
        let (_renew_until, _is_user_to_user, _flags) = (bytes.try_get_u32()?, bytes.try_get_u8()?, bytes.try_get_u32()?);
        for _list in ["addresses", "authorization data"] {
            for _ in 0..bytes.try_get_u32()? {
                let (_type, _value) = (bytes.try_get_u16()?, counted(bytes)?);
            }
        }
        let (ticket, _second_ticket) = (counted(bytes)?, counted(bytes)?);
        if client == owner && service == Principal::ticket_granting(&owner.realm, &owner.realm) {
            found = Key::new(encryption_type.into(), key).map(|key| Credential {
                client,
                ticket: ticket.to_vec(),
                key,
                start_s: auth_s.max(start_s).into(),
                end_s: end_s.into(),
            });
        }
    }
    found
}

fn principal(bytes: &mut &[u8]) -> Result<Principal> {
    let (_name_type, count) = (bytes.try_get_u32()?, bytes.try_get_u32()?);
    let mut text = || counted(bytes).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    Ok(Principal {
        realm: text()?,
        components: (0..count).map(|_| text()).collect::<Result<_>>()?,
    })
}

fn counted<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8]> {
    let length = bytes.try_get_u32()?;
    take(bytes, length as usize)
}
