//! Types of fields, and the table from which the layout of a struct follows.
//!
//! ```text
//! fields! {
//!     struct Name {
//!         field: Type where version >= 2 and < 5 else default,
//!     }
//! }
//! ```
//!
//! The table lists the fields in wire order. A field that a version lacks has its default, and is not written.
//! `struct Name of TopicPartition` describes one partition. Requests and responses group them by topic.
//! There, `@unused` marks a field that only the wire has.
//!
//! In the flexible versions of a request, each struct of a table ends with tagged fields. A hand-written [`Field`] or
//! [`Item`] must call `tags` itself. The fields of `struct Name in Parent` are part of the parent, and have no such end.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use crate::cluster::{Broker, BrokerAddress, TopicPartition};
use crate::config::IsolationLevel;
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::reader::Reader;
use crate::protocol::topic_table::TopicTable;
use crate::protocol::writer::Writer;

macro_rules! fields {
    () => {};

    (
        $(#[$about:meta])*
        $vis:vis struct $name:ident $(in $parent:ident)? {$(
            $(#[$field_about:meta])*
            $field_vis:vis $field:ident: $type:ty
                $(where version $($relation:tt $bound:literal)and+ $(else $default:expr)?)?,
        )*}
        $($others:tt)*
    ) => {
        $(#[$about])*
        $vis struct $name {$(
            $(#[$field_about])*
            $field_vis $field: $type,
        )*}

        impl $crate::protocol::field::Field for $name {
            fn write(
                &self,
                _: &'static str,
                body: &mut $crate::protocol::writer::Writer,
            ) -> Result<(), $crate::protocol::encode_error::EncodeError> {
                $(fields!(@write body, self.$field, $field $([$($relation $bound)+])?);)*
                fields!(@end body.tags() $(, $parent)?);
                Ok(())
            }

            fn read(
                _: &'static str,
                body: &mut $crate::protocol::reader::Reader<'_>,
            ) -> Result<Self, $crate::protocol::decode_error::DecodeError> {
                let value = Self {
                    $($field: fields!(@read body, $field $([$($relation $bound)+] $($default)?)?),)*
                };
                fields!(@end body.tags()? $(, $parent)?);
                Ok(value)
            }
        }

        fields!($($others)*);
    };

    (
        $(#[$about:meta])*
        $vis:vis struct $name:ident of TopicPartition {$(
            $(#[$field_about:meta])*
            $field_vis:vis $field:ident: $type:ty
                $(where version $($relation:tt $bound:literal)and+ $(else $default:expr)?)?,
            $(@unused $unused:ident: $unused_type:ty where version >= $first:literal,)?
        )*}
        $($others:tt)*
    ) => {
        $(#[$about])*
        $vis struct $name {
            /// The partition.
            $vis topic_partition: $crate::cluster::TopicPartition,
            $($(#[$field_about])* $field_vis $field: $type,)*
        }

        impl $crate::protocol::field::Item for $name {
            fn write_all(
                items: &[Self],
                _: &'static str,
                body: &mut $crate::protocol::writer::Writer,
            ) -> Result<(), $crate::protocol::encode_error::EncodeError> {
                $crate::protocol::field::write_groups(items, |it| &it.topic_partition, body, |item, body| {
                    $(
                        fields!(@write body, item.$field, $field $([$($relation $bound)+])?);
                        $(fields!(@write body, <$unused_type>::default(), $unused [>= $first]);)?
                    )*
                    body.tags();
                    Ok(())
                })
            }

            fn read_all(
                _: &'static str,
                body: &mut $crate::protocol::reader::Reader<'_>,
            ) -> Result<Option<Vec<Self>>, $crate::protocol::decode_error::DecodeError> {
                $crate::protocol::field::read_groups(body, |topic_partition, body| {
                    $(
                        let $field = fields!(@read body, $field $([$($relation $bound)+] $($default)?)?);
                        $(let _: $unused_type = fields!(@read body, $unused [>= $first]);)?
                    )*
                    body.tags()?;
                    Ok(Self { topic_partition, $($field,)* })
                })
            }
        }

        fields!($($others)*);
    };

    (@write $body:ident, $value:expr, $field:ident) => {
        $crate::protocol::field::Field::write(&$value, stringify!($field), $body)?
    };
    (@write $body:ident, $value:expr, $field:ident [$($relation:tt $bound:literal)+]) => {
        if $($body.version $relation $bound)&&+ {
            fields!(@write $body, $value, $field);
        }
    };

    (@read $body:ident, $field:ident) => {
        $crate::protocol::field::Field::read(stringify!($field), $body)?
    };
    (@read $body:ident, $field:ident $versions:tt) => {
        fields!(@read $body, $field $versions Default::default())
    };
    (@read $body:ident, $field:ident [$($relation:tt $bound:literal)+] $default:expr) => {
        if $($body.version $relation $bound)&&+ { fields!(@read $body, $field) } else { $default }
    };

    (@end $tags:expr) => { $tags };
    (@end $tags:expr, $parent:ident) => {};
}

pub(super) use fields;

/// Implements [`Field`] for types that are a number on the wire. Sentinels such as -1 end here.
macro_rules! numbers {
    ($($type:ty as $number:ident: $encode:expr, $decode:expr;)+) => {$(
        impl $crate::protocol::field::Field for $type {
            fn write(
                &self,
                _: &'static str,
                body: &mut $crate::protocol::writer::Writer,
            ) -> Result<(), $crate::protocol::encode_error::EncodeError> {
                let encode: fn(Self) -> $number = $encode;
                body.$number(encode(*self));
                Ok(())
            }

            fn read(
                name: &'static str,
                body: &mut $crate::protocol::reader::Reader<'_>,
            ) -> Result<Self, $crate::protocol::decode_error::DecodeError> {
                body.$number(name).map($decode)
            }
        }
    )+};
}

pub(super) use numbers;

numbers! {
    i8 as i8: |it| it, |it| it;
    i16 as i16: |it| it, |it| it;
    i32 as i32: |it| it, |it| it;
    i64 as i64: |it| it, |it| it;
    bool as i8: i8::from, |it| it != 0;
    Option<i32> as i32: |it| it.unwrap_or(-1), |it| (it >= 0).then_some(it);
    Option<i64> as i64: |it| it.unwrap_or(-1), |it| (it >= 0).then_some(it);
    Option<ErrorCode> as i16: |it| it.map_or(0, ErrorCode::code), ErrorCode::from_wire;
    // As in Kafka: every value except 1 means read uncommitted.
    IsolationLevel as i8: |it| i8::from(it == IsolationLevel::ReadCommitted), |code| match code {
        1 => IsolationLevel::ReadCommitted,
        _ => IsolationLevel::ReadUncommitted,
    };
}

/// Implements [`Field`] for types with their own methods in [`Writer`] and [`Reader`].
macro_rules! values {
    ($($type:ty: $method:ident, |$value:ident| $encode:expr, $decode:expr;)+) => {$(
        impl Field for $type {
            fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
                let $value = self;
                body.$method(name, $encode)
            }

            fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
                body.$method(name).map($decode)
            }
        }
    )+};
}

values! {
    String: string, |it| it, |it| it;
    Option<String>: nullable_string, |it| it.as_deref(), |it| it;
    Bytes: bytes, |it| it, Bytes::from;
    Duration: milliseconds, |it| *it, |it| it;
    Option<Duration>: milliseconds, |it| it.unwrap_or_default(), Some;
}

/// A type that requests and responses contain. Errors contain the name of the field.
pub(crate) trait Field: Sized {
    fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError>;

    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError>;
}

/// A type of which requests and responses contain arrays.
pub(crate) trait Item: Sized {
    fn write_all(items: &[Self], name: &'static str, body: &mut Writer) -> Result<(), EncodeError>;

    /// Returns `None` for null.
    fn read_all(
        name: &'static str,
        body: &mut Reader<'_>,
    ) -> Result<Option<Vec<Self>>, DecodeError>;
}

impl Field for Uuid {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        let (high, low) = self.as_u64_pair();
        body.i64(high.cast_signed());
        body.i64(low.cast_signed());
        Ok(())
    }

    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (high, low) = (body.i64(name)?, body.i64(name)?);
        Ok(Self::from_u64_pair(
            high.cast_unsigned(),
            low.cast_unsigned(),
        ))
    }
}

/// Makes the fields after it name their topics by id. A reader starts with an empty table, so each id becomes an alias.
impl Field for Arc<TopicTable> {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        body.topics = Some(Arc::clone(self));
        Ok(())
    }

    fn read(_: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Arc::clone(body.topics.insert(Arc::default())))
    }
}

/// The id and address of a broker. `None` if its port is invalid, so that other brokers remain usable.
impl Field for Option<Broker> {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        let address = self.as_ref().map(|broker| &broker.address);
        body.i32(self.as_ref().map_or(-1, |broker| broker.id));
        body.string("host", address.map_or("", |address| &address.host))?;
        body.i32(address.map_or(-1, |address| i32::from(address.port)));
        Ok(())
    }

    fn read(_: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let id = body.i32("node_id")?;
        let host = body.string("host")?;
        let port = u16::try_from(body.i32("port")?).ok();
        Ok(port.map(|port| Broker {
            id,
            address: BrokerAddress { host, port },
        }))
    }
}

/// `None` is null.
impl<T: Item> Field for Option<Vec<T>> {
    fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        match self {
            Some(items) => T::write_all(items, name, body),
            None => {
                body.null_array();
                Ok(())
            }
        }
    }

    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        T::read_all(name, body)
    }
}

/// Null means empty.
impl<T: Item> Field for Vec<T> {
    fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        T::write_all(self, name, body)
    }

    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(T::read_all(name, body)?.unwrap_or_default())
    }
}

impl<T: Field> Item for T {
    fn write_all(items: &[Self], name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        body.array(name, items, |body, item| item.write(name, body))
    }

    fn read_all(
        name: &'static str,
        body: &mut Reader<'_>,
    ) -> Result<Option<Vec<Self>>, DecodeError> {
        body.array(name, |body| Self::read(name, body))
    }
}

impl Item for TopicPartition {
    fn write_all(items: &[Self], _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        write_groups(items, |it| it, body, |_, _| Ok(()))
    }

    fn read_all(_: &'static str, body: &mut Reader<'_>) -> Result<Option<Vec<Self>>, DecodeError> {
        read_groups(body, |topic_partition, _| Ok(topic_partition))
    }
}

/// Writes `items` in their order. Consecutive items of one topic share a group.
///
/// A topic can therefore have several groups, which brokers accept.
pub(super) fn write_groups<T>(
    items: &[T],
    of: impl Fn(&T) -> &TopicPartition,
    body: &mut Writer,
    write: impl Fn(&T, &mut Writer) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    let table = body.topics.clone();
    let id = |item: &T| table.as_ref()?.id(of(item));
    let is_same =
        |left: &T, right: &T| of(left).topic() == of(right).topic() && id(left) == id(right);
    let groups = || items.chunk_by(is_same);
    body.count("topics", groups().count())?;
    for group in groups() {
        if table.is_some() {
            group.first().and_then(id).write("topic_id", body)?;
        } else {
            body.string("topic", group.first().map_or("", |item| of(item).topic()))?;
        }
        body.array("partitions", group, |body, item| {
            body.i32(of(item).partition());
            write(item, body)
        })?;
        body.tags();
    }
    Ok(())
}

/// Reads the partitions of all topics in their order. Returns `None` for null.
pub(super) fn read_groups<T>(
    body: &mut Reader<'_>,
    read: impl Fn(TopicPartition, &mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Option<Vec<T>>, DecodeError> {
    let mut items = Vec::new();
    let groups = body.array("topics", |body| {
        let topic = read_topic(body)?;
        for _ in 0..body.length("partitions")? {
            let partition = body.i32("partition")?;
            items.push(read(
                TopicPartition::new(Arc::clone(&topic), partition),
                body,
            )?);
        }
        body.tags()
    })?;
    Ok(groups.map(|_| items))
}

/// Reads the name or the id before the partitions of a topic, and returns the name.
pub(super) fn read_topic(body: &mut Reader<'_>) -> Result<Arc<str>, DecodeError> {
    Ok(match body.topics.clone() {
        Some(table) => table.name(Field::read("topic_id", body)?),
        None => body.string("topic")?.into(),
    })
}
