"""Memory, disk and open files of each daemon over time, as a table and as a picture."""

import collections
import contextlib
import os
import threading
import time

MIB = 2**20
# Seconds between two measurements.
INTERVAL = 10
COLOURS = ("#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00", "#999933", "#000000")
PANELS = (("memory", "own memory, MiB", MIB), ("disk", "data directory, MiB", MIB), ("files", "open files", 1))
# Pixels: the area of a panel's curves, and the margin around it.
WIDTH, HEIGHT, MARGIN = 720, 150, 40

Sample = collections.namedtuple("Sample", "seconds memory disk files")


def measure(node, seconds=0):
    """Counts the memory that no file backs, and files with several links once."""
    with open(f"/proc/{node.process.pid}/status") as file:
        memory = int(dict(line.split(":", 1) for line in file)["RssAnon"].split()[0]) * 1024
    sizes = {}
    for folder, _, names in os.walk(node.folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                status = os.lstat(f"{folder}/{name}")
                sizes[status.st_ino] = status.st_blocks * 512
    return Sample(seconds, memory, sum(sizes.values()), len(os.listdir(f"/proc/{node.process.pid}/fd")))


class Recorder(threading.Thread):
    def __init__(self, world, out):
        super().__init__(daemon=True)
        self.out, self.samples, self.ended = out, {node: [] for node in world.nodes}, threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.join()
        with open(f"{self.out}/curves.svg", "w") as file:
            file.write(self.picture())

    def of(self, node):
        return self.samples[node]

    def run(self):
        begin = time.monotonic()
        with open(f"{self.out}/curves.csv", "w", buffering=1) as table:
            print("node", *Sample._fields, sep=",", file=table)
            while not self.ended.wait(INTERVAL):
                for node, samples in self.samples.items():
                    # A fault may have ended the daemon.
                    with contextlib.suppress(OSError, KeyError):
                        samples.append(measure(node, round(time.monotonic() - begin)))
                        print(node.name, *samples[-1], sep=",", file=table)

    def summary(self):
        lines = [f"{'highest; last':14}" + "".join(f"{title:>22}" for _, title, _ in PANELS)]
        for node, samples in self.samples.items():
            series = ([getattr(sample, what) / unit for sample in samples] for what, _, unit in PANELS)
            lines.append(f"{node.name:14}" + "".join(f"{f'{max(values):.4g}; {values[-1]:.4g}':>22}" for values in series))
        return "\n".join(lines)

    def picture(self):
        width, height = WIDTH + 4 * MARGIN, len(PANELS) * (HEIGHT + 1.5 * MARGIN)
        parts = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height:.0f}" font-family="sans-serif" font-size="12">']
        parts.append('<rect width="100%" height="100%" fill="white"/>')
        for number, panel in enumerate(PANELS):
            top = MARGIN * 0.75 + number * (HEIGHT + 1.5 * MARGIN)
            parts += [f'<g transform="translate({MARGIN} {top:.0f})">', *self.panel(*panel), "</g>"]
        for number, (node, colour) in enumerate(zip(self.samples, COLOURS)):
            parts.append(f'<text x="{WIDTH + 1.5 * MARGIN:.0f}" y="{MARGIN + 18 * number}" fill="{colour}">{node.name}</text>')
        return "\n".join([*parts, "</svg>\n"])

    def panel(self, what, title, unit):
        everything = [sample for samples in self.samples.values() for sample in samples]
        last, top = max(sample.seconds for sample in everything), max(getattr(sample, what) for sample in everything)
        yield f'<text y="-8" font-weight="bold">{title}</text><path d="M0 0V{HEIGHT}H{WIDTH}" fill="none" stroke="grey"/>'
        for part in (0, 0.25, 0.5, 0.75, 1):
            yield f'<text x="-4" y="{HEIGHT * (1 - part) + 4:.0f}" text-anchor="end">{top * part / unit:.0f}</text>'
            yield f'<text x="{WIDTH * part:.0f}" y="{HEIGHT + 16}" text-anchor="middle">{last * part / 60:.0f} min</text>'
        for samples, colour in zip(self.samples.values(), COLOURS):
            points = (f"{WIDTH * it.seconds / last:.0f},{HEIGHT * (1 - getattr(it, what) / top):.0f}" for it in samples)
            yield f'<polyline fill="none" stroke="{colour}" points="{" ".join(points)}"/>'
