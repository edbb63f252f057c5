//! Parses and executes the shell commands.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_PAD_INDIFFERENT};
use bytes::Bytes;
use dohle_keeper_client::messages::{Create, CreateForm, Read, Request, Response, Stat, Write};
use dohle_keeper_client::{Session, SessionError};

use super::words::Line;
use super::{members, print};

/// Name, options (see [`Line::parse`]), the least number of arguments, usage.
type Form = (&'static str, &'static str, usize, &'static str);

const FORMS: [Form; 17] = [
    ("addauth", "", 2, "addauth scheme auth"),
    ("config", "cws", 0, "config [-c] [-w] [-s]"),
    ("create", "sect:", 1, "create [-s] [-e] [-c] [-t ttl] path [data] [acl]"),
    ("delete", "v:", 1, "delete [-v version] path"),
    ("deleteall", "", 1, "deleteall path"),
    ("get", "swbx", 1, "get [-s] [-w] [-b] [-x] path"),
    ("getAcl", "s", 1, "getAcl [-s] path"),
    ("getAllChildrenNumber", "", 1, "getAllChildrenNumber path"),
    ("getEphemerals", "", 0, "getEphemerals [path]"),
    ("ls", "swR", 1, "ls [-s] [-w] [-R] path"),
    ("reconfig", "", 0, members::USAGE),
    ("set", "sv:b", 2, "set [-s] [-v version] [-b] path data"),
    ("setAcl", "sv:R", 2, "setAcl [-s] [-v version] [-R] path acl"),
    ("stat", "w", 1, "stat [-w] path"),
    ("sync", "", 1, "sync path"),
    ("whoami", "", 0, "whoami"),
    ("help", "", 0, "help"),
];

/// Must have the usage of every command; a test compares them.
pub(super) const HELP: &str = "Commands:
  addauth scheme auth
  config [-c] [-w] [-s]
  create [-s] [-e] [-c] [-t ttl] path [data] [acl]
  delete [-v version] path
  deleteall path
  get [-s] [-w] [-b] [-x] path
  getAcl [-s] path
  getAllChildrenNumber path
  getEphemerals [path]
  ls [-s] [-w] [-R] path
  reconfig [-s] [-v version] [-file path | -members server.N=...,... | [-add N=host:port1:port2;port3,...] [-remove N,...]]
  set [-s] [-v version] [-b] path data
  setAcl [-s] [-v version] [-R] path acl
  stat [-w] path
  sync path
  whoami
  help
  quit

-s with create: sequential node; elsewhere: also print the node's stat
-e ephemeral, -c container, -t time to live in ms, -v only if this is the version
-w set a watch, -R recursive, -b data in Base64, -x data as a hex dump
-c with config: only the version and the addresses for clients";

pub(super) fn is_command(word: &str) -> bool {
    FORMS.iter().any(|form| form.0 == word)
}

/// Why a command has no answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{HELP}\n\nCommand not found: {0}")]
    NoSuchCommand(String),
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    Session(#[from] SessionError),
}

impl From<String> for Failure {
    fn from(text: String) -> Failure {
        Failure::Usage(text)
    }
}

/// A session, and what it is asked.
pub(super) struct Shell {
    pub(super) session: Session,
}

type Output = Result<Vec<u8>, Failure>;

impl Shell {
    pub(super) fn new(session: Session) -> Shell {
        Shell { session }
    }

    /// Returns what goes to standard output.
    pub(super) async fn execute(&mut self, words: &[String]) -> Output {
        let (name, rest) = words.split_first().ok_or_else(|| "No command entered".to_owned())?;
        // Older names.
        let (name, extra) = match name.as_str() {
            "rmr" => ("deleteall", None),
            "ls2" => ("ls", Some("-s".to_owned())),
            name => (name, None),
        };
        let form = FORMS.iter().find(|form| form.0 == name);
        let (name, options, least, usage) = form.ok_or_else(|| Failure::NoSuchCommand(name.to_owned()))?;
        if *name == "reconfig" {
            // Its options are words, not letters.
            return self.reconfig(rest).await;
        }
        let mut rest: Vec<String> = rest.iter().cloned().chain(extra).collect();
        if let ("get" | "ls" | "stat", [path, watch]) = (*name, &mut rest[..])
            && path.starts_with('/')
            && !watch.starts_with('-')
        {
            // ZooKeeper 3.4's form, `get path watch`, in which any word sets the watch.
            "-w".clone_into(watch);
        }
        let line = Line::parse(&rest, options).map_err(|error| format!("{error}\n{usage}"))?;
        if line.arguments.len() < *least {
            return Err(Failure::Usage((*usage).to_owned()));
        }
        match *name {
            "addauth" => self.add_auth(&line).await,
            "config" => self.get("/zookeeper/config", &line).await,
            "create" => self.create(&line).await,
            "delete" => self.delete(&line).await,
            "deleteall" => self.delete_all(&line).await,
            "get" => self.get(&line.arguments[0], &line).await,
            "getAcl" => self.get_acl(&line).await,
            "getAllChildrenNumber" | "getEphemerals" | "whoami" => self.inquire(name, line.arguments.first().cloned()).await,
            "ls" => self.list(&line).await,
            "set" => self.set(&line).await,
            "setAcl" => self.set_acl(&line).await,
            "stat" => self.stat(&line).await,
            "sync" => self.sync(&line).await,
            _ => Ok(format!("{HELP}\n").into_bytes()),
        }
    }

    /// Asks, and prints the event of the watch when it fires.
    async fn read(&self, read: Read, watches: bool) -> Result<Response, SessionError> {
        if !watches {
            return self.session.call(Request::Read(read)).await;
        }
        let again = read.clone();
        let (response, watch) = self.session.call_and_watch(read).await?;
        tokio::spawn(async move {
            if let Ok(event) = watch.fired().await {
                println!("{}", print::event(&event));
            }
        });
        match response {
            Some(response) => Ok(response),
            // For its refusal.
            None => self.session.call(Request::Read(again)).await,
        }
    }

    async fn list(&self, line: &Line) -> Output {
        let (path, watch) = (line.arguments[0].clone(), line.has('w'));
        if line.has('R') {
            let nodes = self.subtree(&path).await?;
            if watch {
                for path in nodes.clone() {
                    self.read(Read::GetChildren { path, watch }, watch).await?;
                }
            }
            return Ok(nodes.into_iter().flat_map(|node| (node + "\n").into_bytes()).collect());
        }
        match self.read(Read::GetChildren2 { path, watch }, watch).await? {
            Response::Children { mut names, stat } => {
                names.sort();
                Ok((format!("[{}]\n", names.join(", ")) + &stat_if_asked(line, &stat)).into_bytes())
            }
            _ => Err(SessionError::Unexpected.into()),
        }
    }

    async fn subtree(&self, path: &str) -> Result<Vec<String>, Failure> {
        let nodes = self.session.subtree(path).await?;
        if nodes.is_empty() {
            return Err(Failure::Usage(format!("Node does not exist: {path}")));
        }
        Ok(nodes)
    }

    async fn get(&self, path: &str, line: &Line) -> Output {
        let (path, watch) = (path.to_owned(), line.has('w'));
        match self.read(Read::GetData { path, watch }, watch).await? {
            Response::Data { data, stat } => {
                let mut output = match data {
                    None => b"null".to_vec(),
                    Some(data) if line.has('x') => print::hex_dump(&data).into_bytes(),
                    Some(data) if line.has('b') => STANDARD.encode(data).into_bytes(),
                    Some(data) => data.to_vec(),
                };
                if line.has('c') {
                    output = members::for_clients(&String::from_utf8_lossy(&output)).into_bytes();
                }
                output.push(b'\n');
                output.extend(stat_if_asked(line, &stat).into_bytes());
                Ok(output)
            }
            _ => Err(SessionError::Unexpected.into()),
        }
    }

    async fn reconfig(&self, words: &[String]) -> Output {
        let (request, shows_stat) = members::parse_reconfig(words).map_err(|error| format!("{error}\n{}", members::USAGE))?;
        match self.session.call(Request::Write(Write::Reconfig(request))).await? {
            Response::Data { data, stat } => {
                let text = String::from_utf8_lossy(data.as_deref().unwrap_or_default());
                let stat = if shows_stat { print::stat(&stat) } else { String::new() };
                Ok(format!("Committed new configuration:\n{text}\n{stat}").into_bytes())
            }
            _ => Err(SessionError::Unexpected.into()),
        }
    }

    async fn stat(&self, line: &Line) -> Output {
        let (path, watch) = (line.arguments[0].clone(), line.has('w'));
        self.changed(self.read(Read::Exists { path, watch }, watch).await?, true)
    }

    async fn create(&self, line: &Line) -> Output {
        let has = |option| line.has(option);
        if has('c') && (has('e') || has('s')) {
            return Err(Failure::Usage(
                "-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.".to_owned(),
            ));
        }
        let ttl_ms = line.number('t')?;
        if ttl_ms.is_some() && (has('e') || has('c')) {
            return Err(Failure::Usage("TTLs cannot be used with ephemeral nodes or containers".to_owned()));
        }
        let (flags, form) = match ttl_ms {
            Some(ttl_ms) => (if has('s') { 6 } else { 5 }, CreateForm::Ttl { ttl_ms }),
            None if has('c') => (4, CreateForm::Container),
            None => (i32::from(has('e')) + 2 * i32::from(has('s')), CreateForm::Create),
        };
        let create = Create {
            path: line.arguments[0].clone(),
            data: line.arguments.get(1).map(|data| Bytes::from(data.clone())),
            acl: print::parse_acl(line.arguments.get(2).map_or("world:anyone:cdrwa", String::as_str))?,
            flags,
            form,
        };
        match self.session.call(Request::Write(Write::Create(create))).await? {
            Response::Path(path) | Response::Created { path, .. } => {
                eprintln!("Created {path}");
                Ok(Vec::new())
            }
            _ => Err(SessionError::Unexpected.into()),
        }
    }

    async fn set(&self, line: &Line) -> Output {
        let data = match &line.arguments[1] {
            text if line.has('b') => STANDARD_PAD_INDIFFERENT
                .decode(text)
                .map_err(|error| format!("-b: the data is not Base64: {error}"))?,
            text => text.clone().into_bytes(),
        };
        let set = Write::SetData {
            path: line.arguments[0].clone(),
            data: Some(Bytes::from(data)),
            version: version(line)?,
        };
        self.changed(self.session.call(Request::Write(set)).await?, line.has('s'))
    }

    async fn delete(&self, line: &Line) -> Output {
        let delete = Write::Delete {
            path: line.arguments[0].clone(),
            version: version(line)?,
        };
        self.session.call(Request::Write(delete)).await?;
        Ok(Vec::new())
    }

    async fn delete_all(&self, line: &Line) -> Output {
        let nodes = self.subtree(&line.arguments[0]).await?;
        let deletions = nodes.into_iter().rev().map(|path| Write::Delete { path, version: -1 });
        self.session.write_in_sequence(deletions).await?;
        Ok(Vec::new())
    }

    async fn get_acl(&self, line: &Line) -> Output {
        let path = line.arguments[0].clone();
        match self.read(Read::GetAcl { path }, false).await? {
            Response::Acl { acl, stat } => Ok((print::acl(&acl) + &stat_if_asked(line, &stat)).into_bytes()),
            _ => Err(SessionError::Unexpected.into()),
        }
    }

    /// The commands that have no options, and only print what the server returns.
    async fn inquire(&self, name: &str, path: Option<String>) -> Output {
        let request = match (name, path) {
            ("whoami", _) => Request::WhoAmI,
            ("getAllChildrenNumber", Some(path)) => Request::Read(Read::GetAllChildrenNumber { path }),
            (_, prefix) => Request::Read(Read::GetEphemerals {
                prefix: prefix.or_else(|| Some("/".to_owned())),
            }),
        };
        let text = match self.session.call(request).await? {
            Response::Number(count) => count.to_string(),
            Response::Names(paths) => format!("[{}]", paths.join(", ")),
            Response::WhoAmI(identities) => {
                let lines: Vec<String> = identities
                    .iter()
                    .map(|one| format!("\n{}: {}", one.auth_scheme, one.user))
                    .collect();
                format!("Auth scheme: User{}", lines.concat())
            }
            _ => return Err(SessionError::Unexpected.into()),
        };
        Ok((text + "\n").into_bytes())
    }

    async fn set_acl(&self, line: &Line) -> Output {
        let (acl, version) = (print::parse_acl(&line.arguments[1])?, version(line)?);
        let set = |path: String| {
            let acl = acl.clone();
            Request::Write(Write::SetAcl { path, acl, version })
        };
        if line.has('R') {
            for path in self.subtree(&line.arguments[0]).await? {
                self.session.call(set(path)).await?;
            }
            return Ok(Vec::new());
        }
        self.changed(self.session.call(set(line.arguments[0].clone())).await?, line.has('s'))
    }

    async fn sync(&self, line: &Line) -> Output {
        let path = line.arguments[0].clone();
        self.session.call(Request::Sync { path }).await?;
        Ok(b"Sync is OK\n".to_vec())
    }

    async fn add_auth(&self, line: &Line) -> Output {
        let proof = Bytes::from(line.arguments[1].clone());
        self.session.add_auth(&line.arguments[0], proof).await?;
        Ok(Vec::new())
    }

    fn changed(&self, response: Response, is_asked: bool) -> Output {
        match response {
            Response::Stat(stat) if is_asked => Ok(print::stat(&stat).into_bytes()),
            Response::Stat(_) => Ok(Vec::new()),
            _ => Err(SessionError::Unexpected.into()),
        }
    }
}

fn stat_if_asked(line: &Line, stat: &Stat) -> String {
    if line.has('s') { print::stat(stat) } else { String::new() }
}

fn version(line: &Line) -> Result<i32, String> {
    let version = line.number('v')?.unwrap_or(-1);
    i32::try_from(version).map_err(|_| format!("-v {version}: it must be below 2147483648"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_has_every_command() {
        for (_, _, _, usage) in FORMS {
            assert!(HELP.lines().any(|line| line.trim() == usage), "{usage}");
        }
    }
}
