//! Prints commits like Kafka's four classes named `OffsetsMessageFormatter`.
//!
//! Kafka 0.11 to 2.0 has the class of `V2`, but prints the form of `V0_9`. We cannot see the version of the user's old
//! tool, so a script for those releases must name the class of `V0_9`.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kafka_zk_consumer::for_kzc::to_json;
use serde::Serialize;

use crate::cli::commands::consume::record::Record;
use crate::cli::commit_record::{CommitRecord, CommitValue};

/// The form of a printed commit, named after Kafka's releases. Unlike in Kafka, each prints records of all versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetsFormat {
    V0_8,
    V0_9,
    V2,
    Json,
}

impl OffsetsFormat {
    /// Returns the form of a class. Only the package and the outer class distinguish the four.
    pub(super) fn of_class(class: &str) -> Option<Self> {
        match class.trim().strip_suffix("OffsetsMessageFormatter")? {
            "kafka.server.OffsetManager$" => Some(Self::V0_8),
            "kafka.coordinator.GroupMetadataManager$" => Some(Self::V0_9),
            "kafka.coordinator.group.GroupMetadataManager$" => Some(Self::V2),
            "org.apache.kafka.tools.consumer." => Some(Self::Json),
            _ => None,
        }
    }

    /// Appends the line of a commit, and nothing for any other message. Fails for a damaged commit.
    pub(super) fn append(self, record: &Record<'_>, line: &mut Vec<u8>) -> Result<(), String> {
        let Some(commit) = CommitRecord::decode(record.key, record.value)? else {
            return Ok(());
        };
        let text = match self {
            Self::V0_8 => text_line(&commit, value_of_0_8),
            Self::V0_9 => text_line(&commit, value_of_0_9),
            Self::V2 => text_line(&commit, value_of_2),
            Self::Json => json_line(&commit),
        };
        line.extend_from_slice(text.as_bytes());
        // Unlike Kafka 4.4: a JSON object ends its line too, so that tools such as `grep` can select commits.
        line.push(b'\n');
        Ok(())
    }
}

fn text_line(commit: &CommitRecord<'_>, value_text: fn(&CommitValue<'_>) -> String) -> String {
    let key = format!("[{},{},{}]", commit.group, commit.topic, commit.partition);
    match &commit.value {
        Some(value) => format!("{key}::{}", value_text(value)),
        None => format!("{key}::NULL"),
    }
}

fn value_of_0_8(value: &CommitValue<'_>) -> String {
    let offset = offset_and_metadata(value);
    match value.commit_time {
        -1 => format!("OffsetAndMetadata[{offset}]"),
        time => format!("OffsetAndMetadata[{offset},{time}]"),
    }
}

fn value_of_0_9(value: &CommitValue<'_>) -> String {
    format!(
        "[OffsetMetadata[{}],CommitTime {},ExpirationTime {}]",
        offset_and_metadata(value),
        value.commit_time,
        value.expiry_time.unwrap_or(-1)
    )
}

fn offset_and_metadata(value: &CommitValue<'_>) -> String {
    match &*value.metadata {
        "" => format!("{},NO_METADATA", value.offset),
        metadata => format!("{},{metadata}", value.offset),
    }
}

fn value_of_2(value: &CommitValue<'_>) -> String {
    let epoch = match value.leader_epoch {
        None | Some(-1) => String::from("Optional.empty"),
        Some(epoch) => format!("Optional[{epoch}]"),
    };
    let expiry = match value.expiry_time {
        None | Some(-1) => String::from("None"),
        Some(time) => format!("Some({time})"),
    };
    format!(
        "OffsetAndMetadata(offset={}, leaderEpoch={epoch}, metadata={}, commitTimestamp={}, expireTimestamp={expiry})",
        value.offset, value.metadata, value.commit_time
    )
}

#[derive(Serialize)]
struct JsonCommit<'a> {
    key: JsonKey<'a>,
    value: Option<JsonValue<'a>>,
}

#[derive(Serialize)]
struct JsonKey<'a> {
    r#type: i16,
    data: KeyData<'a>,
}

#[derive(Serialize)]
struct KeyData<'a> {
    group: &'a str,
    topic: &'a str,
    partition: i32,
}

#[derive(Serialize)]
struct JsonValue<'a> {
    version: i16,
    data: ValueData<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ValueData<'a> {
    offset: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader_epoch: Option<i32>,
    metadata: &'a str,
    commit_timestamp: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    expire_timestamp: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic_id: Option<String>,
}

fn json_line(commit: &CommitRecord<'_>) -> String {
    let key = JsonKey {
        r#type: commit.key_version,
        data: KeyData {
            group: &commit.group,
            topic: &commit.topic,
            partition: commit.partition,
        },
    };
    let value = commit.value.as_ref().map(|value| {
        let topic_id = value.topic_id.filter(|id| *id != [0; 16]);
        JsonValue {
            version: value.version,
            data: ValueData {
                offset: value.offset,
                leader_epoch: value.leader_epoch,
                metadata: &value.metadata,
                commit_timestamp: value.commit_time,
                expire_timestamp: value.expiry_time,
                topic_id: topic_id.map(|id| URL_SAFE_NO_PAD.encode(id)),
            },
        }
    });
    to_json(&JsonCommit { key, value })
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use kafka_zk_consumer::protocol::Headers;
    use proptest::prelude::*;
    use proptest::sample::Index;
    use proptest::test_runner::RngSeed;
    use proptest::{collection, option};
    use serde_json::Value;

    use super::*;

    static FIXTURE: LazyLock<Value> = LazyLock::new(|| {
        let text = include_str!("../../../../tests/fixtures/vectors/offset-records.json");
        serde_json::from_str(text).unwrap()
    });

    #[test]
    fn prints_each_vector_in_each_form() {
        assert_eq!((vectors().len(), forms().count()), (42, 4));
        for vector in vectors() {
            for (name, form) in forms() {
                let line = print(form, &key_and_value(vector));
                let expected = vector["kzc"][name].as_str();
                assert_eq!(line.as_deref().ok(), expected, "{name}: {}", vector["name"]);
            }
        }
    }

    #[test]
    fn the_error_names_the_damaged_field() {
        let start = "0004000000000000002a00000005";
        let time = "0000018bcfe5687b";
        for (value, part) in [
            (String::from("0005"), "version 5, but kzc supports 0 to 4"),
            (String::from("000400"), "the offset of"),
            (format!("{start}00{time}00"), "the metadata of"),
            (format!("{start}818080808000{time}00"), "the metadata of"),
            (format!("{start}01{time}"), "the number of tags of"),
            (format!("{start}01{time}ffffffff0f"), "the tag of"),
            (format!("{start}01{time}010001ff"), "the topic id of"),
        ] {
            let error = print_value(&value).unwrap_err();
            assert!(error.contains(part), "{value}: {error}");
        }
    }

    #[test]
    fn a_compact_length_can_have_two_bytes() {
        let value = format!(
            "0004000000000000002a00000005c901{}000000000000000700",
            "78".repeat(200)
        );
        let expected = format!("[g,t,3]::OffsetAndMetadata[42,{},7]\n", "x".repeat(200));
        assert_eq!(print_value(&value), Ok(expected));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 5000,
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn a_damaged_record_gives_a_whole_line_or_an_error(
            vector in any::<Index>(),
            part in 0..2_usize,
            changes in collection::vec(any::<(Index, u8)>(), 0..4),
            cut in option::of(any::<Index>()),
        ) {
            let intact = key_and_value(vector.get(vectors()));
            let mut damaged = intact.clone();
            if let Some(bytes) = damaged[part].as_mut().filter(|it| !it.is_empty()) {
                for (place, byte) in &changes {
                    *place.get_mut(bytes) = *byte;
                }
                bytes.truncate(cut.map_or(usize::MAX, |it| it.index(bytes.len())));
            }
            for (_, form) in forms() {
                match print(form, &damaged) {
                    Err(error) => prop_assert!(error.contains("the commit"), "{error}"),
                    // A cut alone must never print other values.
                    line if changes.is_empty() => prop_assert_eq!(line, print(form, &intact)),
                    Ok(line) => prop_assert!(line.is_empty() || line.ends_with('\n')),
                }
            }
        }
    }

    fn vectors() -> &'static [Value] {
        FIXTURE["vectors"].as_array().unwrap()
    }

    fn forms() -> impl Iterator<Item = (&'static str, OffsetsFormat)> {
        let forms = FIXTURE["forms"].as_object().unwrap();
        forms.iter().map(|(name, form)| {
            let class = form["class"].as_str().unwrap();
            (name.as_str(), OffsetsFormat::of_class(class).unwrap())
        })
    }

    fn key_and_value(vector: &Value) -> [Option<Vec<u8>>; 2] {
        ["key_hex", "value_hex"].map(|field| vector[field].as_str().map(from_hex))
    }

    fn from_hex(text: &str) -> Vec<u8> {
        let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
        (0..text.len()).step_by(2).map(byte).collect()
    }

    fn print_value(hex: &str) -> Result<String, String> {
        let parts = ["000100016700017400000003", hex].map(|it| Some(from_hex(it)));
        print(OffsetsFormat::V0_8, &parts)
    }

    fn print(form: OffsetsFormat, [key, value]: &[Option<Vec<u8>>; 2]) -> Result<String, String> {
        let record = Record {
            topic: "any",
            partition: 0,
            offset: 0,
            timestamp: None,
            headers: Headers::default(),
            key: key.as_deref(),
            value: value.as_deref(),
        };
        let mut line = Vec::new();
        form.append(&record, &mut line)?;
        Ok(String::from_utf8(line).unwrap())
    }
}
