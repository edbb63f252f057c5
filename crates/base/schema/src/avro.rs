//! Avro schemas and data. The stored text and the compatibility verdicts are those of Apache Avro's Java library.

mod compatibility;
pub mod container;
mod decode;
mod defaults;
mod encode;
mod flaws;
mod logical;
mod parse;
mod print;
mod template;
#[cfg(test)]
mod tests;
mod types;

use crate::typed::{Shape, Typed};
use crate::{Comparison, DataError, JsonStyle, Referenced, SchemaError, Strictness, json};
pub(crate) use logical::show_decimal;
use std::collections::BTreeSet;
use types::{Kind, TypeId, Types, has_choice};

#[derive(Debug)]
pub(crate) struct AvroSchema {
    /// Those of the referenced schemas come first.
    types: Types,
    /// The first type that is not from a referenced schema.
    first_own: TypeId,
    root: TypeId,
    text: String,
}

impl AvroSchema {
    pub(crate) fn parse(text: &str, references: &[Referenced<'_>], strictness: Strictness) -> Result<Self, SchemaError> {
        let mut parser = parse::Parser::new();
        // One schema may be reached by several paths.
        let (mut names, mut texts) = (BTreeSet::new(), BTreeSet::new());
        for reference in references {
            if names.insert(reference.name) && texts.insert(reference.text) {
                let parsed = parser.document(reference.text, Strictness::Stored);
                parsed.map_err(|error| error.in_reference(reference.name))?;
            }
        }
        let first_own = parser.next_id();
        let root = parser.document(text, strictness)?;
        let types = parser.finish()?;
        if strictness == Strictness::New
            && let Some(problem) = defaults::problems(&types, first_own).into_iter().next()
        {
            return Err(SchemaError::new(problem));
        }
        let text = print::print(&types, root, first_own, false);
        // Types that are used before they are defined move to their first use, which can nest them more deeply.
        let text = text.ok_or_else(print::too_deep)?;
        json::parse(&text).map_err(|_| print::too_deep())?;
        Ok(Self {
            types,
            first_own,
            root,
            text,
        })
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn normalized_text(&self) -> String {
        print::print(&self.types, self.root, self.first_own, true).expect("sorting does not change the depth")
    }

    pub(crate) fn resolved_text(&self) -> Option<String> {
        print::print(&self.types, self.root, 0, false).filter(|text| json::parse(text).is_ok())
    }

    pub(crate) fn full_name(&self) -> Option<String> {
        Some(self.types[self.root].name().to_owned())
    }

    pub(crate) fn can_read(&self, writer: &Self) -> Comparison {
        compatibility::compare(self, writer)
    }

    pub(crate) fn decode(&self, payload: &[u8], style: JsonStyle) -> Result<String, DataError> {
        decode::read::<true>(self, payload, style)
    }

    pub(crate) fn read<'a>(&'a self, shape: &Shape, mut payload: &'a [u8]) -> Result<Typed<'a>, DataError> {
        let value = self.take(shape, &mut payload)?;
        decode::expect_end(payload)?;
        Ok(Typed { value, is_partial: false })
    }

    pub(crate) fn encode(&self, json: &str, style: JsonStyle) -> Result<Vec<u8>, DataError> {
        encode::write(self, json, style)
    }

    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), DataError> {
        decode::read::<false>(self, payload, JsonStyle::Avro).map(drop)
    }

    pub(crate) fn flaws(&self) -> BTreeSet<String> {
        flaws::list(&self.types, self.first_own)
    }

    pub(crate) fn branch_names(&self) -> BTreeSet<&str> {
        let unions = self.types.iter().filter_map(|one| match &one.kind {
            Kind::Union(branches) if has_choice(&self.types, branches) => Some(branches),
            _ => None,
        });
        unions.flatten().map(|&branch| self.types[branch].name()).collect()
    }

    pub(crate) fn template(&self) -> Option<String> {
        self.decode(&template::payload(&self.types, self.root)?, JsonStyle::Plain).ok()
    }
}
