//! The file system calls that differ between Linux and macOS.

pub(super) use system::{allocate, await_write_back, open_uncached, read_cached, start_write_back, sync_data, sync_file_system};

#[cfg(target_os = "linux")]
mod system {
    use std::io::{self, IoSliceMut};
    use std::num::NonZero;
    use std::ops::Range;
    use std::os::fd::{AsRawFd, OwnedFd, RawFd};

    use rustix::fs::{Advice, AtFlags, FallocateFlags, OFlags, StatxFlags};
    use rustix::io::{Errno, ReadWriteFlags};

    pub(in crate::disk) use rustix::fs::{fdatasync as sync_data, syncfs as sync_file_system};

    /// Fails with `AGAIN` or `OPNOTSUPP` rather than wait for the disk.
    pub(in crate::disk) fn read_cached(fd: &OwnedFd, buffers: &mut [IoSliceMut<'_>], position: u64) -> rustix::io::Result<usize> {
        rustix::io::preadv2(fd, buffers, position, ReadWriteFlags::NOWAIT)
    }

    /// Allocates space without changing the file's length. Only on ext4 and XFS: elsewhere an allocation may not reserve space, or direct
    /// and buffered writes to one file may not mix.
    pub(in crate::disk) fn allocate(fd: &OwnedFd, position: u64, length: u64) -> rustix::io::Result<()> {
        const EXT4: i128 = 0xef53;
        const XFS: i128 = 0x5846_5342;
        if ![EXT4, XFS].contains(&i128::from(rustix::fs::fstatfs(fd)?.f_type)) || ignores_direct_io(fd) {
            return Err(Errno::OPNOTSUPP);
        }
        rustix::fs::fallocate(fd, FallocateFlags::KEEP_SIZE, position, length)
    }

    /// With `data=journal` or encryption, ext4 accepts `O_DIRECT` but uses the page cache. Linux 6.1 and later report that.
    fn ignores_direct_io(fd: &OwnedFd) -> bool {
        rustix::fs::statx(fd, c"", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN)
            .is_ok_and(|found| found.stx_mask & StatxFlags::DIOALIGN.bits() != 0 && found.stx_dio_offset_align == 0)
    }

    /// Submits the dirty pages of `range` to the disk. If their write fails later, the error stays pending for `fd`.
    pub(in crate::disk) fn start_write_back(fd: &OwnedFd, range: &Range<u64>) -> rustix::io::Result<()> {
        const OVERLAYFS: i128 = 0x794c_7630;
        if i128::from(rustix::fs::fstatfs(fd)?.f_type) == OVERLAYFS {
            // There `sync_file_range` does not reach the underlying file. This does, and evicts only pages that are already clean.
            return rustix::fs::fadvise(fd, range.start, NonZero::new(range.end - range.start), Advice::DontNeed);
        }
        sync_file_range(fd.as_raw_fd(), range, libc::SYNC_FILE_RANGE_WRITE)
    }

    /// Waits for the pages of `range` that are being written, and takes the pending write error of the whole file, which a sync of `fd`
    /// then no longer reports. Fails with `NOSYS` if the system lacks or forbids the call.
    pub(in crate::disk) fn await_write_back(fd: &OwnedFd, range: &Range<u64>) -> rustix::io::Result<()> {
        let call = |fd| sync_file_range(fd, range, libc::SYNC_FILE_RANGE_WAIT_BEFORE);
        // A seccomp filter may return any error. Unlike a disk, it returns the same one for an invalid descriptor.
        call(fd.as_raw_fd()).map_err(|errno| {
            if errno != Errno::BADF && call(-1) == Err(errno) {
                Errno::NOSYS
            } else {
                errno
            }
        })
    }

    #[expect(unsafe_code, reason = "rustix has no sync_file_range")]
    fn sync_file_range(fd: RawFd, range: &Range<u64>, flags: libc::c_uint) -> rustix::io::Result<()> {
        // SAFETY: the call takes no pointer, and changes nothing in this process.
        match unsafe { libc::sync_file_range(fd, range.start as _, (range.end - range.start) as _, flags) } {
            0 => Ok(()),
            _ => Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)),
        }
    }

    /// A descriptor whose reads and writes bypass the page cache.
    pub(in crate::disk) fn open_uncached(open: impl Fn(OFlags) -> io::Result<OwnedFd>) -> io::Result<OwnedFd> {
        open(OFlags::DIRECT)
    }
}

#[cfg(target_os = "macos")]
mod system {
    use std::io::{self, IoSliceMut};
    use std::ops::Range;
    use std::os::fd::OwnedFd;

    use rustix::fs::OFlags;
    use rustix::io::Errno;

    /// On macOS, `fsync` leaves the data in the drive's cache.
    pub(in crate::disk) use rustix::fs::fcntl_fullfsync as sync_data;

    /// macOS has no `syncfs`. `sync` reports no failure, so the caller also syncs each dirty file.
    pub(in crate::disk) fn sync_file_system(dir: &OwnedFd) -> rustix::io::Result<()> {
        rustix::fs::sync();
        sync_data(dir)
    }

    /// Unsupported: only direct writes need allocation, and they are not used on macOS.
    pub(in crate::disk) fn allocate(_: &OwnedFd, _: u64, _: u64) -> rustix::io::Result<()> {
        Err(Errno::NOSYS)
    }

    /// Unsupported: macOS cannot write back a part of a file.
    pub(in crate::disk) fn start_write_back(_: &OwnedFd, _: &Range<u64>) -> rustix::io::Result<()> {
        Err(Errno::NOSYS)
    }

    pub(in crate::disk) use start_write_back as await_write_back;

    /// Unsupported: macOS has no non-blocking file read.
    pub(in crate::disk) fn read_cached(_: &OwnedFd, _: &mut [IoSliceMut<'_>], _: u64) -> rustix::io::Result<usize> {
        Err(Errno::OPNOTSUPP)
    }

    pub(in crate::disk) fn open_uncached(open: impl Fn(OFlags) -> io::Result<OwnedFd>) -> io::Result<OwnedFd> {
        let fd = open(OFlags::empty())?;
        rustix::fs::fcntl_nocache(&fd, true)?;
        Ok(fd)
    }
}

/// Bytes that the calling thread has made storage devices read so far, including read-ahead.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix has no getrusage")]
pub(crate) fn own_read_bytes() -> u64 {
    const BLOCK_BYTES: u64 = 512;
    let mut usage = std::mem::MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: the kernel writes at most one `rusage`. That consists of integers, so the zeros are valid if the call fails.
    let usage = unsafe {
        libc::getrusage(libc::RUSAGE_THREAD, usage.as_mut_ptr());
        usage.assume_init()
    };
    usage.ru_inblock as u64 * BLOCK_BYTES
}

/// macOS does not count reads per thread.
#[cfg(target_os = "macos")]
pub(crate) fn own_read_bytes() -> u64 {
    0
}
