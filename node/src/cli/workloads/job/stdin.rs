//! The standard input of `job run`. It is only read on request, because it may belong to a loop around the command.

use std::os::fd::AsFd;

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{FileType, fstat},
    io::ioctl_fionread,
};

/// Returns whether it has data, or is a pipe that may still get some. Never reads or waits.
pub(super) fn may_have_data(stdin: impl AsFd) -> bool {
    let has_data = || ioctl_fionread(&stdin).is_ok_and(|bytes| bytes != 0);
    match fstat(&stdin).map(|stat| FileType::from_raw_mode(stat.st_mode)) {
        Ok(FileType::RegularFile | FileType::Socket) => has_data(),
        Ok(FileType::Fifo) => {
            poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&Timespec::default())) == Ok(0) || has_data()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use std::{fs::File, io};

    use super::*;

    #[test]
    fn data_is_noticed_without_reading_it() {
        let (reader, mut writer) = io::pipe().unwrap();
        assert!(may_have_data(&reader));
        writer.write_all(b"data").unwrap();
        drop(writer);
        assert!(may_have_data(&reader));
        assert_eq!(io::read_to_string(reader).unwrap(), "data");
        assert!(!may_have_data(File::open("/dev/null").unwrap()));
        assert!(!may_have_data(tempfile::tempfile().unwrap()));
    }
}
