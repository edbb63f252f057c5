//! `${...}` in values: variables of the environment, other keys of the file, and what a `configfilter` gives.

use std::collections::{BTreeMap, BTreeSet};

use dohle_text::properties::Property;

use crate::limits;
use crate::outside::Outside;

/// Reads a property as a plain value or as a pattern.
pub(crate) type Read = fn(&Property) -> String;

pub(crate) struct Variables<'a> {
    outside: &'a Outside,
    keys: BTreeMap<&'a str, &'a Property>,
    /// Names of the filters whose keys are variables of the environment.
    filters: BTreeSet<&'a str>,
}

impl<'a> Variables<'a> {
    pub(crate) fn new(outside: &'a Outside, properties: &'a [Property], filters: BTreeSet<&'a str>) -> Variables<'a> {
        Variables {
            outside,
            keys: properties.iter().map(|property| (property.key.trim(), property)).collect(),
            filters,
        }
    }

    /// What has no meaning here stays as it is: it may have one for a shell, or in a pattern.
    pub(crate) fn replace(&self, property: &Property, read: Read) -> Result<String, String> {
        let mut left = limits::VARIABLES_PER_VALUE_MAX;
        self.replace_within(property, read, &mut left)
    }

    fn replace_within(&self, property: &Property, read: Read, left: &mut usize) -> Result<String, String> {
        let value = read(property);
        let mut replaced = String::new();
        let mut rest = value.trim();
        while let Some((before, tail)) = rest.split_once("${")
            && let Some((name, after)) = tail.split_once('}')
        {
            replaced.push_str(before);
            *left = left
                .checked_sub(1)
                .ok_or("its variables are circular, or refer to too many others")?;
            match self.find(name)? {
                Some(Found::Final(text)) => replaced.push_str(text),
                Some(Found::OfFile(other)) => replaced.push_str(&self.replace_within(other, read, left)?),
                None => replaced.extend(["${", name, "}"]),
            }
            if replaced.len() > limits::VALUE_BYTES_MAX {
                return Err(format!(
                    "it is longer than {} bytes once its variables are expanded",
                    limits::VALUE_BYTES_MAX
                ));
            }
            rest = after;
        }
        replaced.push_str(rest);
        Ok(replaced)
    }

    /// `None` if the name means nothing.
    fn find<'b>(&self, name: &'b str) -> Result<Option<Found<'b>>, String>
    where
        'a: 'b,
    {
        let (name, default) = name.split_once(":-").map_or((name, None), |(name, default)| (name, Some(default)));
        if let Some(name) = name.strip_prefix("sys:") {
            let provided = self.outside.properties.get(name).map(String::as_str);
            let found = provided.or_else(|| self.environment(java_property(name)?)).or(default);
            let found = found.ok_or_else(|| format!("the property {name} is not set; pass -D{name}=VALUE"))?;
            return Ok(Some(Found::Final(found)));
        }
        if let Some(variable) = name.strip_prefix("env:").or_else(|| self.key_of_filter(name)) {
            let found = self.environment(variable).or(default);
            let found = found.ok_or_else(|| format!("the environment variable {variable} is not set"))?;
            return Ok(Some(Found::Final(found)));
        }
        Ok(match self.keys.get(name) {
            Some(property) => Some(Found::OfFile(property)),
            None => self.environment(name).or(default).map(Found::Final),
        })
    }

    fn environment(&self, name: &str) -> Option<&'a str> {
        self.outside.environment.get(name).map(String::as_str)
    }

    /// `filter['key']`, with either quotes or none.
    fn key_of_filter<'b>(&self, name: &'b str) -> Option<&'b str> {
        let (filter, key) = name.strip_suffix(']')?.split_once('[')?;
        self.filters.contains(filter).then(|| key.trim_matches(['\'', '"']))
    }
}

enum Found<'a> {
    /// Text in which nothing is replaced any more.
    Final(&'a str),
    OfFile(&'a Property),
}

/// The variable of the environment that says the same.
fn java_property(name: &str) -> Option<&'static str> {
    match name {
        "user.home" => Some("HOME"),
        "user.name" => Some("USER"),
        "user.dir" => Some("PWD"),
        _ => None,
    }
}
