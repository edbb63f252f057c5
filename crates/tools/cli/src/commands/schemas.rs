//! `dohle schemas`: manages the subjects of any schema registry with Confluent's API.

use std::ffi::OsString;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use dohle_registry_client::{Reference, RegistryClient, SchemaSource, path_segment};
use dohle_schema::SchemaType;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use crate::arguments::{run_tool, usage};
use crate::connect::{block_on, properties_of};
use crate::input_file::read_text;
use crate::limits::REGISTRY_REQUESTS_IN_FLIGHT;
use crate::listing::{Format, Listing, row};
use crate::output::stdout;
use crate::profiles;
use crate::schema_registry::{RegistryArgs, registry_client, type_of_file};

mod export;
mod import;
mod requests;

use requests::{subjects, version_of, version_path, versions};

/// The registry's code for a request that the mode or the state does not allow.
const NOT_PERMITTED: i32 = 42205;

/// List, register, check, delete, export and import the schemas of a schema registry.
#[derive(Debug, Parser)]
#[command(name = "dohle schemas", version, arg_required_else_help = true)]
struct SchemasArgs {
    #[command(flatten)]
    registry: RegistryArgs,
    /// Property file with the registry's settings: basic.auth.user.info, bearer.auth.*, schema.registry.ssl.*
    #[arg(long, global = true, value_name = "FILE")]
    command_config: Option<PathBuf>,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the latest version of each subject, or all versions of one
    List(ListArgs),
    /// Print a schema
    Get(GetArgs),
    /// Register a schema as a new version of a subject, unless the subject has it
    Register(SchemaArgs),
    /// Check whether a schema could be registered; exit with 1 if it is incompatible
    Check {
        #[command(flatten)]
        schema: SchemaArgs,
        /// Compare with this version only, instead of those that the subject's compatibility level names
        #[arg(long, value_name = "N|latest")]
        version: Option<String>,
        /// Output format
        #[arg(long, value_enum, default_value = "table")]
        format: Format,
    },
    /// Soft-delete a subject or one of its versions; its records can still be decoded
    Delete(DeleteArgs),
    /// Print or set the compatibility level: NONE, BACKWARD, FORWARD, FULL, or one of the last three with _TRANSITIVE
    Compatibility(SettingArgs),
    /// Print or set the mode: READWRITE, READONLY or IMPORT
    Mode {
        #[command(flatten)]
        setting: SettingArgs,
        /// Set the mode IMPORT although there are schemas
        #[arg(long, requires = "set")]
        force: bool,
    },
    /// Print all subjects with their versions, ids and settings, as a file for import
    Export {
        /// Only the subjects that begin with this, and without the global settings
        #[arg(long, value_name = "PREFIX")]
        subject_prefix: Option<String>,
    },
    /// Import an exported file, keeping its ids and versions; it can be repeated
    Import {
        /// The file, or - for standard input
        #[arg(long)]
        file: PathBuf,
    },
}

#[derive(Debug, Args)]
struct ListArgs {
    /// List the versions of this subject
    #[arg(long, value_parser = subject)]
    subject: Option<String>,
    /// Only the subjects that begin with this
    #[arg(long, value_name = "PREFIX", conflicts_with = "subject")]
    subject_prefix: Option<String>,
    /// Include what is soft-deleted
    #[arg(long)]
    deleted: bool,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    format: Format,
}

#[derive(Debug, Args)]
struct GetArgs {
    /// The subject
    #[arg(long, value_parser = subject, required_unless_present = "id")]
    subject: Option<String>,
    /// Its version; the latest by default
    #[arg(long, value_name = "N|latest")]
    version: Option<String>,
    /// The id of the schema
    #[arg(long, conflicts_with = "version")]
    id: Option<u32>,
    /// Output format. JSON also has the subject, version, id, type and references
    #[arg(long, value_enum, default_value = "table")]
    format: Format,
}

#[derive(Debug, Args)]
struct SchemaArgs {
    /// The subject, usually TOPIC-value or TOPIC-key
    #[arg(long, value_parser = subject)]
    subject: String,
    /// The file with the schema, or - for standard input
    #[arg(long)]
    file: PathBuf,
    /// AVRO, PROTOBUF or JSON; not needed for .avsc and .proto files
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<SchemaType>,
    /// A schema that this one refers to by NAME: a type's full name, an imported file, or a $ref; repeatable
    #[arg(long, value_name = "NAME=SUBJECT:VERSION", value_parser = reference)]
    reference: Vec<Reference>,
    /// Ignore differences in order and spelling that do not change the meaning
    #[arg(long)]
    normalize: bool,
}

#[derive(Debug, Args)]
struct DeleteArgs {
    /// The subject
    #[arg(long, value_parser = subject)]
    subject: String,
    /// Only this version
    #[arg(long, value_name = "N")]
    version: Option<u32>,
    /// Delete for good. Records that were written with the schemas can no longer be decoded
    #[arg(long)]
    permanent: bool,
}

#[derive(Debug, Args)]
struct SettingArgs {
    /// The subject; without it, the global setting
    #[arg(long, value_parser = subject)]
    subject: Option<String>,
    /// The new value
    #[arg(long, value_name = "VALUE")]
    set: Option<String>,
    /// Remove the subject's own settings, so that the global ones apply
    #[arg(long, conflicts_with = "set", requires = "subject")]
    unset: bool,
}

/// An empty one would address the registry as a whole.
fn subject(text: &str) -> Result<String, &'static str> {
    if text.is_empty() {
        Err("it must not be empty")
    } else {
        Ok(text.to_owned())
    }
}

fn reference(text: &str) -> Result<Reference, &'static str> {
    let parse = || {
        let (name, rest) = text.rsplit_once('=')?;
        let (subject, version) = rest.rsplit_once(':')?;
        Some(Reference {
            name: name.to_owned(),
            subject: subject.to_owned(),
            version: version.parse().ok()?,
        })
    };
    parse().ok_or("it must be NAME=SUBJECT:VERSION, such as shop.Address=address:1")
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |args: &SchemasArgs| {
        let target = profiles::active();
        let mut kafka = match target {
            Some(target) => target.kafka.clone(),
            None => properties_of(args.command_config.as_ref())?,
        };
        let registry = registry_client(&args.registry.settings(), &mut kafka)?;
        if let Some(target) = target {
            target.announce(&registry.urls());
        }
        block_on(perform(&registry, &args.action))
    })
}

async fn perform(registry: &RegistryClient, action: &Action) -> anyhow::Result<ExitCode> {
    match action {
        Action::List(args) => list(registry, args).await?,
        Action::Get(args) => get(registry, args).await?,
        Action::Register(args) => {
            let response = registry.register(&args.subject, &args.source()?, args.normalize).await?;
            writeln!(
                stdout(),
                "Version {} of {} has id {}.",
                response["version"],
                args.subject,
                response["id"]
            )?;
        }
        Action::Check { schema, version, format } => return check(registry, schema, version.as_deref(), *format).await,
        Action::Delete(args) => delete(registry, args).await?,
        Action::Compatibility(args) => setting(registry, args, &COMPATIBILITY, false).await?,
        Action::Mode { setting: args, force } => setting(registry, args, &MODE, *force).await?,
        Action::Export { subject_prefix } => export::export(registry, subject_prefix.as_deref()).await?,
        Action::Import { file } => import::import(registry, &read_input(file)?).await?,
    }
    Ok(ExitCode::SUCCESS)
}

fn read_input(file: &Path) -> anyhow::Result<String> {
    if file != Path::new("-") {
        return read_text(file);
    }
    let mut bytes = Vec::new();
    std::io::stdin().read_to_end(&mut bytes)?;
    Ok(dohle_text::decode(&bytes).context("Unable to read standard input")?.into_owned())
}

impl SchemaArgs {
    fn source(&self) -> anyhow::Result<SchemaSource> {
        let Some(kind) = self.kind.or(type_of_file(&self.file)) else {
            return usage("--type is required, unless the file's name ends with .avsc or .proto");
        };
        Ok(SchemaSource {
            kind,
            text: read_input(&self.file)?,
            references: self.reference.clone(),
        })
    }
}

async fn list(registry: &RegistryClient, args: &ListArgs) -> anyhow::Result<()> {
    let names = match &args.subject {
        Some(subject) => vec![subject.clone()],
        None => subjects(registry, args.subject_prefix.as_deref(), args.deleted).await?,
    };
    let rows_of = async |subject: &String| {
        let versions = versions(registry, subject, args.deleted).await?;
        anyhow::ensure!(args.subject.is_none() || !versions.is_empty(), "Subject '{subject}' not found.");
        let skipped = if args.subject.is_some() {
            0
        } else {
            versions.len().saturating_sub(1)
        };
        let mut rows = Vec::new();
        for (version, is_deleted) in versions.into_iter().skip(skipped) {
            let object = version_of(registry, subject, version).await?;
            let source = SchemaSource::from_json(&object)?;
            rows.push(row![
                subject,
                version,
                object["id"],
                source.kind.as_str(),
                is_deleted,
                references(&source)
            ]);
        }
        anyhow::Ok(rows)
    };
    let rows = stream::iter(&names).map(rows_of).buffered(REGISTRY_REQUESTS_IN_FLIGHT);
    Listing::new(
        ["subject", "version", "id", "type", "deleted", "references"],
        rows.try_concat().await?,
    )
    .print(args.format)
}

/// In the form of `--reference`.
fn references(source: &SchemaSource) -> Vec<String> {
    let used = |reference: &Reference| format!("{}={}:{}", reference.name, reference.subject, reference.version);
    source.references.iter().map(used).collect()
}

async fn get(registry: &RegistryClient, args: &GetArgs) -> anyhow::Result<()> {
    let subject = args.subject.as_deref().unwrap_or_default();
    let path = match (args.id, args.version.as_deref()) {
        (Some(id), _) if subject.is_empty() => format!("/schemas/ids/{id}"),
        (Some(id), _) => format!("/schemas/ids/{id}?subject={}", path_segment(subject)),
        (None, None | Some("latest")) => version_path(subject, "latest"),
        (None, Some(version)) => format!("{}?deleted=true", version_path(subject, path_segment(version))),
    };
    let object = registry.request("GET", &path, None).await?;
    let source = SchemaSource::from_json(&object)?;
    let mut out = stdout();
    match args.format {
        Format::Table => writeln!(out, "{}", source.text.trim_end())?,
        Format::Json => {
            let id = args.id.map_or_else(|| object["id"].clone(), Value::from);
            let described = json!({
                "subject": object["subject"], "version": object["version"], "id": id, "type": source.kind.as_str(),
                "references": references(&source), "schema": source.text,
            });
            writeln!(out, "{described}")?;
        }
    }
    Ok(out.flush()?)
}

async fn check(registry: &RegistryClient, args: &SchemaArgs, version: Option<&str>, format: Format) -> anyhow::Result<ExitCode> {
    let version = version.map(|version| format!("/{}", path_segment(version))).unwrap_or_default();
    let normalize = if args.normalize { "&normalize=true" } else { "" };
    let path = format!(
        "/compatibility/subjects/{}/versions{version}?verbose=true{normalize}",
        path_segment(&args.subject)
    );
    let response = registry.request("POST", &path, Some(&args.source()?.to_json())).await?;
    let is_compatible = response["is_compatible"]
        .as_bool()
        .context("the registry's response has no is_compatible")?;
    let mut messages = Vec::new();
    // Otherwise a misspelt subject would pass every check unnoticed.
    let is_compared = !is_compatible || !versions(registry, &args.subject, false).await?.is_empty();
    if !is_compared {
        messages.push("The subject has no versions, so nothing was compared.");
    }
    messages.extend(response["messages"].as_array().into_iter().flatten().filter_map(Value::as_str));
    let report = match format {
        Format::Json => {
            let outcome = json!({"subject": args.subject, "compatible": is_compatible, "compared": is_compared, "messages": messages});
            format!("{outcome}\n")
        }
        Format::Table => {
            let outcome = format!(
                "The schema is {}compatible with {}.\n",
                if is_compatible { "" } else { "not " },
                args.subject
            );
            messages.iter().fold(outcome, |text, message| text + "  " + message + "\n")
        }
    };
    // A closed pipe must not turn the verdict into success.
    let _ = stdout().write_all(report.as_bytes());
    Ok(if is_compatible { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn delete(registry: &RegistryClient, args: &DeleteArgs) -> anyhow::Result<()> {
    let (path, what) = match args.version {
        Some(version) => (
            version_path(&args.subject, version),
            format!("version {version} of {}", args.subject),
        ),
        None => (format!("/subjects/{}", path_segment(&args.subject)), args.subject.clone()),
    };
    let was_live = match registry.request("DELETE", &path, None).await {
        // It is soft-deleted already. If it does not exist, the next request says so.
        Err(error) if args.permanent && error.status() == Some(404) => false,
        response => response.map(|_| true)?,
    };
    if args.permanent {
        match registry.request("DELETE", &format!("{path}?permanent=true"), None).await {
            Err(error) if was_live => anyhow::bail!("Soft-deleted {what}, but cannot delete it permanently: {error}"),
            response => drop(response?),
        }
    }
    Ok(writeln!(
        stdout(),
        "{} {what}.",
        if args.permanent { "Permanently deleted" } else { "Soft-deleted" }
    )?)
}

/// A setting's route, and its names in requests and in responses.
struct Setting {
    route: &'static str,
    put_field: &'static str,
    get_field: &'static str,
}

const COMPATIBILITY: Setting = Setting {
    route: "config",
    put_field: "compatibility",
    get_field: "compatibilityLevel",
};
const MODE: Setting = Setting {
    route: "mode",
    put_field: "mode",
    get_field: "mode",
};

/// Prints the value that is in force afterwards.
async fn setting(registry: &RegistryClient, args: &SettingArgs, setting: &Setting, force: bool) -> anyhow::Result<()> {
    let Setting {
        route,
        put_field,
        get_field,
    } = *setting;
    let path = requests::setting_path(route, args.subject.as_deref());
    if let Some(value) = &args.set {
        let (query, value) = (if force { "?force=true" } else { "" }, value.to_ascii_uppercase());
        match registry
            .request("PUT", &format!("{path}{query}"), Some(&json!({put_field: value})))
            .await
        {
            Err(error) if value == "IMPORT" && !force && error.code() == Some(NOT_PERMITTED) => {
                anyhow::bail!("{error}\nTo set the mode IMPORT although there are schemas, add --force.")
            }
            response => drop(response?),
        }
    } else if args.unset {
        requests::unless_missing(registry.request("DELETE", &path, None).await)?;
    }
    let response = registry.request("GET", &format!("{path}?defaultToGlobal=true"), None).await?;
    let value = response[get_field]
        .as_str()
        .with_context(|| format!("the registry's response has no {get_field}"))?;
    Ok(writeln!(stdout(), "{value}")?)
}
