//! Failback: a former source mirrors the cluster that took its topics over. It keeps the common records, and moves those that the other
//! cluster never got into a file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use dohle_mirror::copy::Failure;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::alter_mirror::{MirrorPartition, SourceTopic};
use dohle_protocol::messages::mirror::{MirrorStatus, TopicState};
use dohle_service::system;
use dohle_storage::log_dir::SET_ASIDE_DIR;
use dohle_storage::{Disk, ReadRequest};

use crate::limits::READ_BYTES;
use crate::link::Link;
use crate::partition::Partition;

/// Ties the source's topics to the local ones from which its `reverse` mirrors have copied them.
pub(crate) fn attach(topics: &mut [SourceTopic], reverse: &[MirrorStatus]) -> Result<()> {
    let stopped = reverse
        .iter()
        .flat_map(|mirror| &mirror.topics)
        .filter(|it| TopicState::from_code(it.state).is_stopped() && !it.is_drill);
    let stopped = BTreeMap::from_iter(stopped.map(|topic| (topic.topic_id, topic)));
    ensure!(
        !stopped.is_empty(),
        "A failback needs a Dohle source that still has its promoted or failed-over mirror of this cluster."
    );
    for topic in topics {
        let Some(former) = stopped.get(&topic.source_id) else { continue };
        let sealed = former.partitions.iter().map(|it| &it.stored).take_while(|stored| stored.is_sealed);
        topic.local_id = former.source_id;
        topic.partitions = sealed
            .map(|it| MirrorPartition {
                index: it.index,
                rewind_offset: it.end_offset,
                rewind_epoch: it.stop_epoch,
                keeps_below: it.start_offset.max(it.restart_offset),
                // The source may have missed tombstones that this cluster has applied.
                needs_comparison: it.needs_comparison,
                ..Default::default()
            })
            .collect();
    }
    Ok(())
}

/// The first call saves the records. Once the metadata name the file, the next one truncates the log.
pub(crate) async fn rewind(link: &Link, partition: &Arc<Partition>) -> Result<()> {
    let node = Arc::clone(&link.host.node);
    let partition = Arc::clone(partition);
    system::spawn_blocking(move || {
        let stored = partition.state.lock().stored.clone();
        let offset = Offset(stored.rewind_offset);
        let end = partition.position()?.end;
        let Some(plan) = partition.plan_rewind(offset, &Failure::CannotRewind(offset))? else {
            return Ok(());
        };
        let path = save(&partition, offset, end, stored.rewind_epoch).context("cannot set records aside")?;
        let note = format!(
            "offsets {offset} to {} are in {} on broker {}",
            end - 1,
            std::path::absolute(path)?.display(),
            node.services.me
        );
        if stored.set_aside.as_ref() != Some(&note) {
            partition.state.lock().wanted.set_aside = Some(note);
            return Ok(());
        }
        tracing::warn!("mirror {}: {partition} is truncated for a failback; {note}", partition.topic.mirror);
        partition.rewind(&node, plan)
    })
    .await?
}

/// Copies `from..to` into a durable segment file, unless that exists. Blocks.
fn save(partition: &Partition, from: Offset, to: Offset, epoch: i32) -> Result<PathBuf> {
    let directory = partition.replica.directory();
    let log = partition.replica.inspect(|log| log.read_view())?;
    let disk = directory.disk();
    let mut dir = directory.path().to_owned();
    for name in [
        SET_ASIDE_DIR.to_owned(),
        partition.to_string(),
        format!("{}-{epoch}-{to}", partition.topic.created_ms),
    ] {
        disk.create_dir(&dir.join(&name))?;
        disk.sync_dir(&dir)?;
        dir.push(name);
    }
    let path = dir.join(format!("{:020}.log", from.0));
    let partial = dir.join("partial");
    if disk.len(&path)?.is_none() {
        disk.write(&partial, &[])?;
        let file = disk.file(partial);
        let mut offset = from;
        let mut position = 0;
        while offset < to {
            let request = ReadRequest {
                offset,
                upper_bound: to,
                max_bytes: READ_BYTES,
                min_one_batch: true,
            };
            let read = partition.replica.read_log(&log, partition.epoch, request)?;
            ensure!(read.next_offset > offset, "the log has no batch at offset {offset}");
            file.write_at(position, &read.records)?;
            offset = read.next_offset;
            position += read.records.len() as u64;
        }
        file.sync_data()?;
        file.rename(&path)?;
    }
    disk.sync_dir(&dir)?;
    Ok(path)
}
