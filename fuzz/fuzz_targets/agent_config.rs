//! Any bytes as the configuration of an agent: problems and components with lines of the file, in time that grows with the bytes.

#![cfg_attr(fuzzing, no_main)]

use dohle_agent_config::{AgentText, Kind, Outside};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let lines = 1 + bytes.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count();
    let Ok(mut agent) = AgentText::read(bytes, None, &Outside::default()) else {
        return;
    };
    for kind in [Kind::Channel, Kind::Source, Kind::Sink, Kind::SinkGroup, Kind::Filter] {
        for component in agent.take_components(kind) {
            assert!(component.entries.values().all(|entry| (1..=lines).contains(&entry.line)));
        }
    }
    for problem in agent.problems {
        assert!(problem.line <= lines && !problem.to_string().contains('\n'));
    }
});
