"""Reads from an ELF or Mach-O program which systems can run it.

As a script, it prints a Linux program's architecture and dependencies in Debian's terms.
"""

import re
import struct
import sys
from dataclasses import dataclass
from pathlib import Path

# That of CentOS 7, and the oldest that Rust supports.
OLDEST_GLIBC = (2, 17)
# A manylinux wheel may rely on these, and Debian has them in libc6 and libgcc-s1.
SYSTEM_LIBRARY = re.compile(r"(lib(c|m|dl|rt|util|pthread|resolv|gcc_s)|ld-linux-[\w-]+)\.so\.\d")

ELF_PROCESSORS = {62: "x86_64", 183: "aarch64"}
SHT_DYNAMIC, SHT_GNU_VERNEED, DT_NEEDED, VER_FLG_WEAK = 6, 0x6FFFFFFE, 1, 2
MACH_PROCESSORS = {0x1000007: "x86_64", 0x100000C: "aarch64"}
# Where LC_VERSION_MIN_MACOSX and LC_BUILD_VERSION have the oldest version of macOS.
MACH_VERSION_OFFSETS = {0x24: 8, 0x32: 12}


@dataclass(frozen=True)
class Platform:
    system: str
    processor: str
    # The oldest version of glibc or macOS.
    oldest: tuple[int, int]
    needs_libgcc: bool = False

    @property
    def name(self) -> str:
        return f"{self.system}-{self.processor}"

    @property
    def rust_target(self) -> str:
        return self.processor + ("-unknown-linux-gnu" if self.system == "linux" else "-apple-darwin")

    @property
    def wheel_tags(self) -> list[str]:
        major, minor = self.oldest
        if self.system == "macos":
            # Since macOS 11, pip only knows major versions.
            version = f"{major}_{minor}" if major < 11 else f"{major + bool(minor)}_0"
            return [f"macosx_{version}_{self.processor.replace('aarch64', 'arm64')}"]
        # Before 20.3, pip only knows this name.
        alias = [f"manylinux2014_{self.processor}"] if self.oldest == (2, 17) else []
        return [*alias, f"manylinux_{major}_{minor}_{self.processor}"]

    @property
    def debian_architecture(self) -> str:
        return {"x86_64": "amd64", "aarch64": "arm64"}[self.processor]

    @property
    def debian_depends(self) -> str:
        return f"libc6 (>= {self.oldest[0]}.{self.oldest[1]})" + (", libgcc-s1" if self.needs_libgcc else "")


def platform_of(programs: list[Path]) -> Platform:
    """Returns the oldest system that runs all of these programs."""
    each = [read(program) for program in programs]
    if len({it.name for it in each}) > 1:
        sys.exit(f"{' and '.join(map(str, programs))} are for different systems: build them for the same target")
    oldest, needs_libgcc = max(it.oldest for it in each), any(it.needs_libgcc for it in each)
    return Platform(each[0].system, each[0].processor, oldest, needs_libgcc)


def read(program: Path) -> Platform:
    data = program.read_bytes()
    try:
        if data.startswith(b"\x7fELF\x02\x01"):
            return read_elf(program, data)
        if data.startswith(b"\xcf\xfa\xed\xfe"):
            return read_mach(data)
    except (LookupError, ValueError, struct.error):
        pass
    sys.exit(f"{program} is not a complete program for Linux or macOS on x86-64 or arm64: build it again")


def read_elf(program: Path, data: bytes) -> Platform:
    machine, table, entry_size, count = struct.unpack_from("<18xH20xQ10xHH", data)
    sections = [struct.unpack_from("<4xI16xQQII", data, table + number * entry_size) for number in range(count)]
    if not sections:
        raise ValueError("no sections")

    def text(section: int, offset: int) -> str:
        start = sections[section][1] + offset
        return data[start : data.index(0, start)].decode()

    libraries, versions = [], [OLDEST_GLIBC]
    for kind, start, size, strings, entries in sections:
        if kind == SHT_DYNAMIC:
            tags = struct.iter_unpack("<qQ", data[start : start + size])
            libraries = [text(strings, value) for tag, value in tags if tag == DT_NEEDED]
        elif kind == SHT_GNU_VERNEED:
            for offset in required_versions(data, start, entries):
                name = text(strings, offset).replace("ABI_DT_RELR", "2.36")
                if match := re.match(r"GLIBC_(\d+)\.(\d+)", name):
                    versions.append((int(match[1]), int(match[2])))
    for library in libraries:
        if not SYSTEM_LIBRARY.fullmatch(library):
            sys.exit(f"{program} needs {library}, which not every system has: link that library statically")
    return Platform("linux", ELF_PROCESSORS[machine], max(versions), "libgcc_s.so.1" in libraries)


def required_versions(data: bytes, start: int, libraries: int) -> list[int]:
    """Returns the string offsets of the symbol versions without which the loader refuses a program."""
    names = []
    for _ in range(libraries):
        count, offset, next_library = struct.unpack_from("<2xH4xII", data, start)
        for _ in range(count):
            flags, name, next_version = struct.unpack_from("<4xH2xII", data, start + offset)
            if not flags & VER_FLG_WEAK:
                names.append(name)
            offset += next_version
        start += next_library
    return names


def read_mach(data: bytes) -> Platform:
    header = struct.Struct("<4xI8xI12x")
    processor, commands = header.unpack_from(data)
    start = header.size
    for _ in range(commands):
        command, size = struct.unpack_from("<II", data, start)
        if command in MACH_VERSION_OFFSETS:
            minor, major = struct.unpack_from("<xBH", data, start + MACH_VERSION_OFFSETS[command])
            return Platform("macos", MACH_PROCESSORS[processor], (major, minor))
        start += size
    raise ValueError("no minimum version")


if __name__ == "__main__":
    platform = platform_of([Path(name) for name in sys.argv[1:]])
    if platform.system != "linux":
        sys.exit(f"{sys.argv[1]} is for macOS: name a program for Linux")
    print(platform.debian_architecture, platform.debian_depends)
