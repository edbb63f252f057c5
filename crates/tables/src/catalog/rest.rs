//! A client of Iceberg's REST catalog API.

use std::collections::BTreeMap;

use dohle_registry_client::path_segment;
use dohle_table::{PartitionSpec, TableMetadata, TableSchema, Update};
use futures_util::future::BoxFuture;
use hyper::StatusCode;
use serde_json::{Value as Json, json};
use tokio::sync::OnceCell;

use super::http::{Http, Response, read_url};
use super::{Catalog, Version};
use crate::error::Result;
use crate::settings::Reader;

pub(crate) struct RestCatalog {
    http: Http,
    uri: String,
    warehouse: Option<String>,
    prefix: Option<String>,
    namespace: Vec<String>,
    /// The folder of new tables. By default the catalog chooses.
    location: Option<String>,
    routes: OnceCell<Routes>,
}

/// The URLs that follow from the catalog's configuration.
struct Routes {
    namespaces: String,
    namespace: String,
}

impl RestCatalog {
    /// `None` without `catalog.uri`.
    pub(crate) fn read(
        reader: &mut Reader,
        location: Option<&str>,
        store_options: BTreeMap<String, String>,
    ) -> Result<Option<Self>, String> {
        let Some(uri) = read_url(reader, "catalog.uri")? else {
            let stray = reader.left.keys().find(|key| key.starts_with("catalog."));
            return stray.map_or(Ok(None), |key| Err(format!("{key} is set, and catalog.uri is not")));
        };
        let uri = uri.trim_end_matches('/').to_owned();
        let namespace = reader.text("catalog.namespace").unwrap_or_else(|| "kafka".to_owned());
        if namespace.split('.').any(str::is_empty) {
            return Err(format!(
                "catalog.namespace={namespace}: it must be a name, or names with dots between them"
            ));
        }
        Ok(Some(RestCatalog {
            http: Http::read(reader, &uri, store_options)?,
            uri,
            warehouse: reader.text("catalog.warehouse"),
            prefix: reader.text("catalog.prefix"),
            namespace: namespace.split('.').map(str::to_owned).collect(),
            location: location.map(str::to_owned),
            routes: OnceCell::new(),
        }))
    }

    async fn routes(&self) -> Result<&Routes> {
        self.routes.get_or_try_init(|| Box::pin(self.configure())).await
    }

    /// An override of `uri` is not followed: credentials go only where the user has sent them.
    async fn configure(&self) -> Result<Routes> {
        let query = self.warehouse.as_deref().map(|name| format!("?warehouse={}", path_segment(name)));
        let config = self
            .http
            .call(&format!("{}/v1/config{}", self.uri, query.unwrap_or_default()), None)
            .await?
            .success()?;
        let prefix = config["overrides"]["prefix"]
            .as_str()
            .or(self.prefix.as_deref())
            .or(config["defaults"]["prefix"].as_str());
        let namespaces = match prefix.unwrap_or_default().trim_matches('/') {
            "" => format!("{}/v1/namespaces", self.uri),
            prefix => format!("{}/v1/{prefix}/namespaces", self.uri),
        };
        let separator = config["overrides"]["namespace-separator"].as_str().unwrap_or("%1F");
        let levels: Vec<String> = self.namespace.iter().map(|level| path_segment(level)).collect();
        Ok(Routes {
            namespace: format!("{namespaces}/{}", levels.join(separator)),
            namespaces,
        })
    }

    async fn call_table(&self, table: &str, body: Option<&Json>) -> Result<Response> {
        let routes = self.routes().await?;
        self.http.call(&format!("{}/tables/{table}", routes.namespace), body).await
    }

    async fn create_unless_present(&self, url: &str, request: &Json) -> Result<()> {
        let response = self.http.call(url, Some(request)).await?;
        if response.status == StatusCode::CONFLICT {
            Ok(())
        } else {
            response.success().map(drop)
        }
    }
}

impl Catalog for RestCatalog {
    fn identity(&self) -> String {
        let [warehouse, prefix] = [&self.warehouse, &self.prefix].map(|part| part.as_deref().unwrap_or_default());
        format!("{} {warehouse} {prefix} {}", self.uri, self.namespace.join("."))
    }

    fn load<'a>(&'a self, table: &'a str) -> BoxFuture<'a, Result<Option<Version>>> {
        Box::pin(async move {
            let response = self.call_table(table, None).await?;
            // The 404 of a gateway is no JSON, and says nothing about the table.
            if response.status == StatusCode::NOT_FOUND && response.body.is_object() {
                return Ok(None);
            }
            Ok(Some(Version {
                metadata: metadata_in(response)?,
                number: 0,
            }))
        })
    }

    fn create<'a>(&'a self, table: &'a str, schema: &'a TableSchema, spec: &'a PartitionSpec) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let routes = self.routes().await?;
            if self.http.call(&routes.namespace, None).await?.status == StatusCode::NOT_FOUND {
                self.create_unless_present(&routes.namespaces, &json!({"namespace": self.namespace, "properties": {}}))
                    .await?;
            }
            let mut request = json!({
                "name": table,
                "schema": schema.to_json(0),
                "partition-spec": spec.to_json(),
                "stage-create": false,
                "properties": {"format-version": "2", "write.metadata.delete-after-commit.enabled": "true"},
            });
            if let Some(location) = &self.location {
                request["location"] = format!("{location}/{table}").into();
            }
            self.create_unless_present(&format!("{}/tables", routes.namespace), &request).await
        })
    }

    fn commit<'a>(&'a self, table: &'a str, base: &'a Version, update: &'a Update) -> BoxFuture<'a, Result<Option<TableMetadata>>> {
        Box::pin(async move {
            let response = self.call_table(table, Some(&update.to_request(&base.metadata))).await?;
            if response.status == StatusCode::CONFLICT {
                Ok(None)
            } else {
                metadata_in(response).map(Some)
            }
        })
    }
}

fn metadata_in(response: Response) -> Result<TableMetadata> {
    Ok(TableMetadata::from_json(response.success()?["metadata"].take())?)
}
