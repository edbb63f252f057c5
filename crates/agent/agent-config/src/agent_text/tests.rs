//! Files as people save and type them, and any others.

use super::*;
use proptest::prelude::*;

fn read(text: &str, name: Option<&str>) -> Result<AgentText, String> {
    let outside = Outside {
        environment: [("PORT", "5140"), ("HOME", "/var/lib/agent")]
            .map(|(name, value)| (name.into(), value.into()))
            .into(),
        properties: [("host".into(), "localhost".into())].into(),
        ..Outside::default()
    };
    AgentText::read(text.as_bytes(), name, &outside).map_err(|problem| problem.to_string())
}

fn problems(text: &AgentText) -> Vec<String> {
    text.problems.iter().map(ToString::to_string).collect()
}

/// The value of `a1.sources.r1.key` in a file that also has these lines.
fn value(value: &str, lines: &str) -> Result<String, String> {
    let mut text = read(&format!("a1.sources = r1\n{lines}\na1.sources.r1.key = {value}"), None)?;
    match problems(&text).pop() {
        Some(problem) => Err(problem),
        None => Ok(text.take_components(Kind::Source)[0].entries["key"].value.clone()),
    }
}

#[test]
fn a_file_is_read_as_people_save_and_type_it() {
    let text = "\u{feff}# comment\r\na1.sources = r1,r2\r\n a1.sources.r1.type=seq \r\na1.sources.r2.type : seq\r\na1.sources.r1.batch\\\r\n  Size 5\r\n";
    let mut agent = read(text, Some("a1")).unwrap();
    let sources = agent.take_components(Kind::Source);
    let paths: Vec<&str> = sources.iter().map(|source| &*source.path).collect();
    assert_eq!(paths, ["a1.sources.r1", "a1.sources.r2"]);
    let value = |key: &str| (&*sources[0].entries[key].value, sources[0].entries[key].line);
    assert_eq!((value("type"), value("batchSize")), (("seq", 3), ("5", 5)));
    assert_eq!(problems(&agent), [""; 0]);
}

#[test]
fn one_of_several_agents_has_to_be_named() {
    let text = "a1.sources = r1\nb2.sinks = k1\nother = 1";
    let error = |name| read(text, name).unwrap_err();
    assert_eq!(error(None), "choose one of the agents with --name: a1, b2");
    assert_eq!(error(Some("a2")), "there is no agent a2; the file defines a1, b2");
    assert!(read("", None).unwrap_err().contains("no agent is defined"));
    assert_eq!(read(text, Some("b2")).unwrap().name, "b2");
    assert!(
        read("a1.sources = \\u12", None)
            .unwrap_err()
            .starts_with("line 1: \\u must be followed")
    );
}

#[test]
fn lines_that_do_not_count_are_reported() {
    let text = "a1.sources = r1\na1.Sources.r1.type = seq\na1.sources.r1.bind =\nport = 1\na1.sources.r1.x = 1\na1.sources.r1.x = 2\n\
                a1.sources.r1 = seq\na1.sources.r2.type = seq";
    let mut agent = read(text, None).unwrap();
    agent.take_components(Kind::Source);
    assert_eq!(
        problems(&agent),
        [
            "line 2: a1.Sources.r1.type: unknown part of an agent: did you mean sources?",
            "line 3: a1.sources.r1.bind: the value is empty, so the key is ignored",
            "line 4: port: a key must begin with the name of an agent and a dot",
            "line 6: a1.sources.r1.x: the key is also set in line 5; this value is used",
            "line 7: a1.sources.r1: a setting must have the form a1.sources.NAME.KEY=VALUE",
            "line 8: a1.sources.r2: it is not used, because a1.sources does not list it",
        ]
    );
}

#[test]
fn quotes_and_comments_after_values_are_reported() {
    let mut agent = read(
        "a1.sources = \"r1 r2\"\na1.sinks = k1 # the first\na1.sources.r1.bind = 'localhost'",
        None,
    )
    .unwrap();
    assert_eq!(agent.take_components(Kind::Source).len(), 2);
    assert_eq!(agent.take_components(Kind::Sink).len(), 1);
    assert_eq!(
        problems(&agent),
        [
            "line 3: a1.sources.r1.bind: the quotes are part of the value",
            "line 2: a1.sinks: a comment needs a line of its own",
        ]
    );
}

#[test]
fn variables_are_replaced_where_they_mean_something() {
    let filter = "a1.configfilters = f1\na1.configfilters.f1.type = env";
    let value = |text: &str| value(text, filter);
    assert_eq!(value("${env:PORT}${PORT}").unwrap(), "51405140");
    assert_eq!(value("${sys:host}:${f1['PORT']}").unwrap(), "localhost:5140");
    assert_eq!(value("${sys:user.home}/${env:NONE:-x}").unwrap(), "/var/lib/agent/x");
    assert_eq!(value("a${a1.sources}b ${unknown} ${1} ${").unwrap(), "ar1b ${unknown} ${1} ${");
    assert!(
        value("${env:NONE}")
            .unwrap_err()
            .ends_with("the environment variable NONE is not set")
    );
    assert!(
        value("${sys:none}")
            .unwrap_err()
            .ends_with("the property none is not set; pass -Dnone=VALUE")
    );
    assert!(value("${a1.sources.r1.key}").unwrap_err().contains("are circular"));
}

proptest! {
    #[test]
    fn any_bytes_are_an_agent_or_an_error(bytes: Vec<u8>) {
        if let Ok(mut agent) = AgentText::read(&bytes, None, &Outside::default()) {
            agent.take_components(Kind::Source);
        }
    }
}

#[test]
fn a_misspelt_part_is_an_error_if_its_key_has_an_effect() {
    for (key, is_error) in [
        ("source.r1.interceptors", true),
        ("source.r1.batchSize", false),
        ("source", false),
        ("mine.r1.x", false),
    ] {
        let agent = read(&format!("a1.sources = r1\na1.{key} = 1"), None).unwrap();
        assert_eq!(agent.problems[0].is_error(), is_error, "{key}");
    }
}
