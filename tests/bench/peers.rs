//! Compiles the programs in the folder `peers`, and tunes the other clients.

use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use crate::reader::Reader;
use crate::support::{Components, KafkaVersion};

/// The version of today's broker and Java client.
pub(crate) const KAFKA: &str = "4.4.0";

/// The oldest Java for that version. An older one would make the broker and the peer look slower than they are.
const JAVA: u32 = 25;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bench/peers");
const LIBRDKAFKA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/librdkafka");
const FRANZ_GO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/franz-go");
const BUILDS: &str = env!("CARGO_TARGET_TMPDIR");

/// The class path of the programs that use today's Java client.
pub(crate) static CLASS_PATH: LazyLock<String> = LazyLock::new(|| {
    let jars = Components::kafka(KAFKA);
    compile(&jars, &["Reader.java", "JavaReader.java", "Writer.java"])
});

/// Fails unless the Java of the `PATH`, which runs Kafka 4 and its client, is the one of the published figures or later.
pub(crate) fn require_latest_java() {
    let output = Command::new("java").arg("--version").output();
    let text = String::from_utf8(output.expect("java on the PATH").stdout).unwrap();
    let major = text.split([' ', '.', '-']).nth(1);
    assert!(
        major.is_some_and(|it| it.parse().is_ok_and(|it: u32| it >= JAVA)),
        "the benchmark needs Java {JAVA} first on the PATH, but has found {text}"
    );
}

pub(crate) fn java() -> Reader {
    let tuning = &[
        "max.poll.records=5000",
        "receive.buffer.bytes=-1",
        "max.partition.fetch.bytes=4194304",
        "fetch.max.bytes=16777216",
    ];
    jvm(&CLASS_PATH, "JavaReader", tuning)
}

/// The consumer of Kafka 0.8.2.2, with the receive buffer of `ConsumerPerformance`.
pub(crate) fn scala() -> Reader {
    let jars = KafkaVersion::V0_8_2_2.class_path();
    let class_path = compile(&jars, &["Reader.java", "ScalaReader.java"]);
    let tuning = &["socket.receive.buffer.bytes=2097152"];
    jvm(&class_path, "ScalaReader", tuning)
}

/// Batches are the fastest way to read a backlog, but they delay the messages of a slow topic until they are full.
pub(crate) fn librdkafka(in_batches: bool) -> Reader {
    require(LIBRDKAFKA);
    let program = format!("{BUILDS}/librdkafka");
    run(Command::new("cc")
        .args([
            "-std=gnu23",
            "-O2",
            "-pthread",
            "librdkafka.c",
            "-o",
            &program,
        ])
        .arg(format!("-I{LIBRDKAFKA}/include"))
        .arg(format!("-L{LIBRDKAFKA}/lib"))
        .args([&format!("-Wl,-rpath,{LIBRDKAFKA}/lib"), "-lrdkafka"]));
    let tuning = &[
        // All other readers verify checksums by default.
        "check.crcs=true",
        "fetch.queue.backoff.ms=1",
        "fetch.max.bytes=4194304",
    ];
    let mut command = Command::new(program);
    command.args(in_batches.then_some("batches"));
    Reader::new("librdkafka", command, tuning)
}

/// Its tuning is in the program, because franz-go has no properties.
pub(crate) fn franz() -> Reader {
    require(FRANZ_GO);
    Reader::new("franz-go", Command::new(FRANZ_GO), &[])
}

pub(crate) fn tunnel() -> Command {
    let program = format!("{BUILDS}/tunnel");
    run(Command::new("cc").args(["-std=gnu23", "-O2", "tunnel.c", "-o", &program]));
    Command::new(program)
}

fn require(path: &str) {
    let is_installed = Path::new(path).exists();
    assert!(is_installed, "{path} is missing: run tests/bench/setup.sh");
}

fn jvm(class_path: &str, main_class: &str, tuning: &'static [&'static str]) -> Reader {
    let mut java = Command::new(Components::java(class_path));
    java.args([
        "-Xmx1g",
        "-XX:+UseParallelGC",
        "-cp",
        class_path,
        main_class,
    ]);
    Reader::new("JVM", java, tuning).kept_warm()
}

/// Returns the class path of the compiled files.
pub(crate) fn compile(jars: &str, files: &[&str]) -> String {
    let java = Components::java(jars);
    // Each Java has its own folder, because the older one cannot load the classes of the newer one.
    let classes = format!("{BUILDS}/{}", java.file_name().unwrap().display());
    // Debian's runtime has the module of the compiler, but not the program `javac`.
    run(Command::new(java)
        .args(["-cp", jars, "com.sun.tools.javac.Main"])
        .args(["-proc:none", "-d", &classes])
        .args(files));
    format!("{classes}:{jars}")
}

fn run(compiler: &mut Command) {
    let status = compiler.current_dir(SOURCES).status();
    assert!(status.is_ok_and(|it| it.success()), "{compiler:?} failed");
}
