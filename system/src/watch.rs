//! Learns which files are opened, by any process of this machine. Only Linux can tell.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

/// Calls `action`, and returns those of the `watched` paths and their entries that were opened meanwhile. A folder is opened to list it.
///
/// The paths are `None` if the system can't tell, for example because there are too many.
pub fn opened_during<T>(watched: &[PathBuf], action: impl FnOnce() -> T) -> (T, Option<BTreeSet<PathBuf>>) {
    let watch = Watch::new(watched);
    let result = action();
    (result, watch.and_then(|watch| watch.opened()).ok())
}

cfg_select! {
    target_os = "linux" => {
        use std::{collections::BTreeMap, ffi::OsStr, mem::MaybeUninit, os::{fd::OwnedFd, unix::ffi::OsStrExt as _}};

        use rustix::{fs::inotify, io::Errno};

        struct Watch<'a> {
            inotify: OwnedFd,
            /// The paths of each watch descriptor. With symbolic links, there are several.
            paths: BTreeMap<i32, Vec<&'a Path>>,
        }

        impl<'a> Watch<'a> {
            fn new(watched: &'a [PathBuf]) -> io::Result<Self> {
                let inotify = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?;
                let mut paths: BTreeMap<_, Vec<_>> = BTreeMap::new();
                for path in watched {
                    match inotify::add_watch(&inotify, path, inotify::WatchFlags::OPEN) {
                        Ok(descriptor) => paths.entry(descriptor).or_default().push(path.as_path()),
                        // Nobody can open these.
                        Err(Errno::NOENT | Errno::ACCESS | Errno::LOOP | Errno::NOTDIR) => {}
                        Err(error) => return Err(error.into()),
                    }
                }
                Ok(Self { inotify, paths })
            }

            fn opened(&self) -> io::Result<BTreeSet<PathBuf>> {
                let mut buffer = [MaybeUninit::uninit(); 4096];
                let mut events = inotify::Reader::new(&self.inotify, &mut buffer);
                let mut opened = BTreeSet::new();
                loop {
                    let event = match events.next() {
                        Err(Errno::AGAIN) => return Ok(opened),
                        event => event?,
                    };
                    if event.events().contains(inotify::ReadFlags::QUEUE_OVERFLOW) {
                        return Err(Errno::OVERFLOW.into());
                    }
                    for path in self.paths.get(&event.wd()).into_iter().flatten() {
                        opened.insert(match event.file_name() {
                            Some(name) => path.join(OsStr::from_bytes(name.to_bytes())),
                            None => path.to_path_buf(),
                        });
                    }
                }
            }
        }
    }
    _ => {
        struct Watch;

        impl Watch {
            fn new(_watched: &[impl AsRef<Path>]) -> io::Result<Self> {
                Err(io::ErrorKind::Unsupported.into())
            }

            #[expect(clippy::unused_self)]
            fn opened(&self) -> io::Result<BTreeSet<PathBuf>> {
                Err(io::ErrorKind::Unsupported.into())
            }
        }
    }
}
