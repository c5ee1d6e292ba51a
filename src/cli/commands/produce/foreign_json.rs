//! Recognises the JSON of other tools, and names the `jq` command that converts it.

use serde::Deserialize;
use serde_json::value::RawValue;

/// The advice for a line that ends within its object.
pub(super) const INDENTED: &str =
    "each line must have one object, so convert indented JSON with `jq -c .`";

/// The advice for a line that starts an array.
pub(super) const ARRAY: &str =
    "each line must have one object, so convert an array with `jq -c '.[]'`";

const KCAT: &str = "the fields are those of `kcat -J`; convert the lines with \
                    `jq -c '{partition,key,value:.payload,timestamp:.ts}'`, \
                    which drops headers and suits only text";

/// kaf prints a missing key as an empty string, JSON as a tree, and the time as in `2025-07-02T08:34:05.12+05:30`.
///
/// `fromdate` accepts neither a fraction nor an offset, and in jq 1.6 it is wrong by an hour in summer time.
const KAF: &str = concat!(
    "the fields are those of kaf; convert the lines with `TZ=UTC jq -c '{partition,",
    r#"key:((.key|select(.!="")|tostring)//null),"#,
    "value:(.payload|tostring),",
    r#"timestamp:(.timestamp|sub("Z";"+00:00")|((.[:19]+"Z"|fromdate)+("0"+.[19:-6]|tonumber)"#,
    r#"-(.[-6:-5]+"1"|tonumber)*("1970-01-01T"+.[-5:]+":00Z"|fromdate))*1000|round)"#,
    "}'`, which drops headers and suits only text without tombstones"
);

/// The fields that each line of `kcat -J` and of kaf has, and the one in which they differ.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only the presence of most fields matters")]
struct ToolLine<'a> {
    #[serde(borrow)]
    partition: &'a RawValue,
    offset: &'a RawValue,
    payload: &'a RawValue,
    timestamp: Option<&'a RawValue>,
}

/// Returns the error for a line of kcat or kaf, and `None` for any other.
pub(super) fn conversion(line: &str) -> Option<&'static str> {
    match serde_json::from_str::<ToolLine<'_>>(line).ok()?.timestamp {
        None => Some(KCAT),
        Some(time) if time.get().starts_with('"') => Some(KAF),
        // The command for kcat would drop this time.
        Some(_) => None,
    }
}
