//! Uses every form of input that the released macros accept. The generator can't derive these from rustdoc.
//!
//! A failure here means that your change breaks programs written for a release. Undo the break, and don't edit the test.

use kernel::{ClockCorrection, Rebase, Settings, Time};

#[test]
fn rebase_accepts_named_and_numbered_fields() {
    struct Named {
        first: Time,
        second: Option<Time>,
    }
    struct Numbered<T>(T);
    kernel::rebase!(Named: first, second,);
    kernel::rebase!(Numbered<Named>: 0);

    let mut times = Numbered(Named { first: Time(20), second: Some(Time(30)) });
    times.rebase(&ClockCorrection { since: Time(10), before: Time(20), after: Time(15) });
    assert_eq!((times.0.first, times.0.second), (Time(15), Some(Time(25))));
}

#[test]
fn settings_accepts_several_structs_with_optional_attributes() {
    kernel::settings! {
        /// The disk.
        #[derive(Default, serde::Deserialize)]
        #[serde(default)]
        pub(crate) struct Storage {
            /// Free space.
            #[serde(rename = "least")]
            pub(crate) floor: u64,
            ceiling: u64,
        }

        struct Empty {}
    }

    let Storage { floor, ceiling } = Storage::default();
    assert_eq!((floor, ceiling), (0, 0));
    assert_eq!(Storage::ABOUT, " The disk.\n");
    assert_eq!(Storage::FIELDS, [("floor", " Free space.\n"), ("ceiling", "")]);
    assert_eq!(Empty::FIELDS, []);
}
