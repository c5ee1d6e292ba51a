//! Checks and lists the folder of an archive.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::Timestamp;
use kafka_zk_consumer::for_kzc::shell_word;
use kafka_zk_consumer::{TopicFilter, TopicPartition};
use rustix::fs::{Access, access};
use uuid::Uuid;

use crate::cli::commands::archive::format::starts::START;
use crate::cli::commands::archive::storage::chain::{Chain, STATE};
use crate::cli::commands::archive::storage::disk::{Disk, failed, if_found};
use crate::cli::commands::archive::storage::local_disk::LocalDisk;

/// Creates the folder, and returns the errors of the `topics` that it cannot take.
///
/// A new archive fails for such a topic, and then leaves no folder.
pub(crate) fn prepare_folder(
    root: &Path,
    topics: &[&str],
) -> io::Result<BTreeMap<String, io::Error>> {
    let state = root.join(STATE);
    let created = Vec::from_iter(state.ancestors().take_while(|it| !LocalDisk.has(it)));
    let prepared = LocalDisk.create_folder(&state).and_then(|()| {
        let ignores_case = probe(&state, |from, to| fs::hard_link(from, to))?;
        let mut refused = check_names(&LocalDisk.list(&state)?, topics, ignores_case);
        refused.extend(
            topics
                .iter()
                .filter_map(|&it| Some((it.to_owned(), check_writable(root, it).err()?))),
        );
        if !created.is_empty()
            && let Some((_, error)) = refused.pop_first()
        {
            return Err(error);
        }
        let mut parents = created.iter().filter_map(|it| it.parent());
        parents.try_for_each(|it| LocalDisk.sync_folder(it))?;
        Ok(refused)
    });
    // This fails if another worker has begun to use the folder.
    prepared.inspect_err(|_| created.iter().for_each(|it| _ = fs::remove_dir(it)))
}

/// Fails unless `root` is an archive that has `topics`.
pub(crate) fn require_topics(root: &Path, topics: &[String]) -> io::Result<()> {
    if !LocalDisk
        .confirm(&root.join(STATE), Path::metadata)
        .is_ok_and(|it| it.is_dir())
    {
        return Err(io::Error::other(format!(
            "{} is not an archive, because it has no folder {STATE}; pass the folder of the runs, or restore {STATE} from its backup",
            root.display()
        )));
    }
    let stored = stored_topics(root)?;
    if let Some(topic) = topics.iter().find(|it| !stored.contains(it)) {
        return Err(io::Error::other(format!(
            "the archive has no topic {topic}; {} has a folder for each topic with messages",
            root.join(STATE).display()
        )));
    }
    Ok(())
}

/// Returns the commands that move the folders of `topic` to another archive.
///
/// That is a hidden folder within `root`, because the parent can be read-only, or outside the volume of a container.
pub(crate) fn restart_advice(root: &Path, topic: &str) -> String {
    let root = root.components().as_path().display();
    let old = format!(
        "{root}/_until-{}",
        Timestamp::now().strftime("%Y%m%dT%H%M%S")
    );
    let mut commands = vec![format!(
        "mkdir -p {}",
        shell_word(&format!("{old}/{STATE}"))
    )];
    for parent in [String::new(), format!("{STATE}/")] {
        let (from, to) = (format!("{root}/{parent}{topic}"), format!("{old}/{parent}"));
        if LocalDisk.has(Path::new(&from)) {
            commands.push(format!("mv {} {}", shell_word(&from), shell_word(&to)));
        }
    }
    let commands = commands.join(" && ");
    format!("to start topic {topic} again, stop all runs and move its folders away:\n  {commands}")
}

/// Returns the sorted topics of the archive. Other programs add folders such as `.snapshots/1`.
pub(crate) fn stored_topics(root: &Path) -> io::Result<Vec<String>> {
    let has_receipts = |chain: &Chain<_>| chain.numbers().is_ok_and(|it| !it.is_empty());
    let mut topics = folders(&root.join(STATE))?;
    topics.retain(|name| {
        LocalDisk.has(&root.join(STATE).join(name).join(START))
            || chains(root, name).map_or(!is_hidden(name), |all| {
                all.iter().any(|it| !is_hidden(name) || has_receipts(it))
            })
    });
    Ok(topics)
}

/// Returns the stored topics that `filter` selects, except for those whose deletion was reported.
pub(crate) fn expected_topics(
    root: &Path,
    filter: &TopicFilter,
    exclude_internal: bool,
) -> io::Result<Vec<String>> {
    let mut topics = stored_topics(root)?;
    topics.retain(|topic| {
        let is_legal = topic
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
        is_legal
            && filter.selects(topic, exclude_internal).unwrap_or(true)
            && !LocalDisk.has(&deletion_mark(root, topic))
    });
    Ok(topics)
}

/// Returns the empty file which records that a run has reported the deletion of `topic`.
pub(crate) fn deletion_mark(root: &Path, topic: &str) -> PathBuf {
    root.join(STATE).join(topic).join("deleted")
}

/// Returns the sorted names of the folders in `path`.
pub(crate) fn folders(path: &Path) -> io::Result<Vec<String>> {
    let mut names = LocalDisk.list(path)?;
    names.retain(|it| path.join(it).is_dir());
    names.sort();
    Ok(names)
}

/// Returns the stored partitions of `topic`, sorted. Reads no receipt.
pub(crate) fn chains(root: &Path, topic: &str) -> io::Result<Vec<Chain<LocalDisk>>> {
    let names = LocalDisk.list(&root.join(STATE).join(topic))?;
    let numbers = BTreeSet::<i32>::from_iter(names.iter().filter_map(|it| it.parse().ok()));
    let chain = |number| Chain::new(LocalDisk, root, TopicPartition::new(topic, number));
    Ok(numbers.into_iter().map(chain).collect())
}

/// Whether readers such as Spark and Hive ignore this name.
pub(crate) fn is_hidden(name: &str) -> bool {
    name.starts_with(['_', '.'])
}

/// Adds the files in `folder` and below it, as paths within the archive.
pub(crate) fn list_files(
    root: &Path,
    folder: &str,
    files: &mut BTreeSet<String>,
) -> io::Result<()> {
    let names = LocalDisk.list(&root.join(folder))?;
    for name in names.iter().filter(|it| !is_hidden(it)) {
        let name = format!("{folder}/{name}");
        let path = root.join(&name);
        match if_found(path.symlink_metadata()).map_err(failed("find", &path))? {
            Some(found) if found.is_dir() => list_files(root, &name, files)?,
            // A name that is not UTF-8 was changed by the listing.
            None if !name.contains(char::REPLACEMENT_CHARACTER) => {}
            _ => _ = files.insert(name),
        }
    }
    Ok(())
}

/// Fails without hard links. Returns whether the file system ignores the case of names.
fn probe(state: &Path, hard_link: fn(&Path, &Path) -> io::Result<()>) -> io::Result<bool> {
    let id = Uuid::new_v4();
    let [file, link, other_case] =
        ["probe", "link", "PROBE"].map(|it| state.join(format!("+{id}.{it}")));
    LocalDisk.create(&file)?;
    let linked = hard_link(&file, &link).or_else(|it| LocalDisk.has(&link).then_some(()).ok_or(it));
    let ignores_case = other_case.exists();
    LocalDisk.remove(&link).and(LocalDisk.remove(&file))?;
    linked.map(|()| ignores_case).map_err(|error| {
        io::Error::other(format!(
            "cannot create a hard link in {}: {error}; an archive needs hard links, \
             so use a local folder or NFS, and move the files on from there",
            state.display()
        ))
    })
}

fn check_names(
    existing: &[String],
    topics: &[&str],
    ignores_case: bool,
) -> BTreeMap<String, io::Error> {
    let mut refused = BTreeMap::new();
    let key = |name: &str| match name.to_lowercase() {
        lower if ignores_case => lower,
        _ => name.to_owned(),
    };
    let mut names = BTreeMap::from_iter(existing.iter().map(|it| (key(it), it.as_str())));
    for &topic in topics {
        let reason = match *names.entry(key(topic)).or_insert(topic) {
            _ if key(topic) == STATE => format!(
                "the folder {STATE} has the receipts; leave the topic out, and read it with kzc consume"
            ),
            other if other != topic => format!(
                "this file system cannot distinguish it from topic {other}; archive it to another folder"
            ),
            _ => continue,
        };
        let text = format!("cannot archive topic {topic}: {reason}");
        refused.insert(topic.to_owned(), io::Error::other(text));
    }
    refused
}

/// Otherwise a run would commit files that it cannot publish.
fn check_writable(root: &Path, topic: &str) -> io::Result<()> {
    let folder = root.join(topic);
    let folder = if folder.symlink_metadata().is_ok() {
        &folder
    } else {
        root
    };
    // The last part fails for a file.
    let accessed = access(folder.join("."), Access::WRITE_OK);
    accessed.map_err(|error| failed("write to", folder)(error.into()))?;
    if folder.metadata()?.dev() != root.join(STATE).metadata()?.dev() {
        return Err(io::Error::other(format!(
            "cannot move files to {}, because {STATE} is on another mount; keep the archive on one",
            folder.display()
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_without_hard_links_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let error = probe(folder.path(), |_, _| Err(io::ErrorKind::Unsupported.into()));
        assert!(error.unwrap_err().to_string().contains("needs hard links"));
        assert_eq!(LocalDisk.list(folder.path()).unwrap(), [""; 0]);
    }

    #[test]
    fn names_collide_only_where_their_folders_would() {
        let existing = [String::from("Orders")];
        let check = |topics: &[&str], ignores_case| {
            let first = check_names(&existing, topics, ignores_case).pop_first();
            first.map_or(Ok(()), |(_, it)| Err(it.to_string()))
        };
        assert_eq!(check(&["Orders", "orders", "_KZC"], false), Ok(()));
        assert_eq!(check(&["Orders", "bills"], true), Ok(()));
        for (topics, ignores_case, part) in [
            (&["orders"][..], true, "from topic Orders"),
            (&["a", "A"], true, "from topic a"),
            (&["_kzc"], false, "has the receipts"),
            (&["_KZC"], true, "has the receipts"),
        ] {
            println!("topics {topics:?}, ignores_case {ignores_case:?}");
            let error = check(topics, ignores_case).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }
}
