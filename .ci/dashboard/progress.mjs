// Fast-forwards a job in the data directory of a stopped node, because running 100,000 tasks would take many minutes.
//
// It writes the formats of storage/ledger/src/ledger/frame.rs, orchestrator/src/batch/tasks.rs and daemon/jobs/src/store.rs. Every later
// version must still read them, and the node checks at its start that the ledger and the results agree.

import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";

const LEDGER_HEADER = 16;
const TASKS_TABLE = 21;
const TASKS_PER_ROW = 1024;
const TAR_BLOCK = 512;

const bytes = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));
const littleEndian = (number, size) => Buffer.from(BigUint64Array.of(BigInt(number)).buffer, 0, size);
const bigEndian = (number) => littleEndian(number, 4).reverse();
const sized = (data) => bytes(littleEndian(data.length, 4), data);
const sha256 = (data) => createHash("sha256").update(data).digest();
const range = (first, length) => Array.from({ length }, (_, at) => first + at);

/** An unsigned number in bincode. */
function varint(number) {
  if (number < 251) return littleEndian(number, 1);
  const [tag, size] = number < 2 ** 16 ? [251, 2] : number < 2 ** 32 ? [252, 4] : [253, 8];
  return bytes([tag], littleEndian(number, size));
}

/** The ledger's row for a block of tasks: a bit for each success, and a list of the failures. */
function row(id, number, { ended, fails }) {
  const first = number * TASKS_PER_ROW;
  const hasEnded = (task) => task >= 1 && task <= ended;
  const word = (at) => range(0, 64).reduce((bits, bit) => (hasEnded(at + bit) && !fails(at + bit) ? bits | (1n << BigInt(bit)) : bits), 0n);
  const failed = range(first, TASKS_PER_ROW).filter((task) => hasEnded(task) && fails(task));
  // One failure, none forgiven, no losses, and the cause `Some(Exited(1))`.
  const trouble = (task) => bytes(varint(task), [1, 0, 0, 1, 2, 2]);
  const value = bytes(littleEndian(1, 2), ...range(0, 16).map((at) => varint(word(first + 64 * at))), varint(failed.length), ...failed.map(trouble));
  return bytes([TASKS_TABLE, 1], sized(bytes(Buffer.from(id, "hex"), bigEndian(number))), sized(value));
}

function appendBatch(path, rows) {
  const ledger = readFileSync(path);
  let [end, last] = [LEDGER_HEADER, null];
  while (end < ledger.length && ledger.readUInt32LE(end) > 0) {
    last = ledger.subarray(end + 8, end + 8 + ledger.readUInt32LE(end));
    end += 8 + last.length;
  }
  const previous = last.readBigUInt64LE(2);
  const body = bytes([1, 0], littleEndian(previous + 1n, 8), littleEndian(previous, 8), sha256(last), littleEndian(rows.length, 4), ...rows);
  writeFileSync(path, bytes(ledger.subarray(0, end), littleEndian(body.length, 4), littleEndian(crc32(sized(body)), 4), body));
}

/** A member of a tar archive: a file with a short `text`, or a link to a `target`. */
function member({ name, text = "", target }) {
  const tar = Buffer.alloc(text ? 2 * TAR_BLOCK : TAR_BLOCK);
  const octal = (number, at) => tar.write(`${number.toString(8).padStart(6, "0")}\0 `, at);
  tar.write(name);
  octal(Buffer.byteLength(text), 124);
  tar.write(`${" ".repeat(8)}${target ? `2${target}` : "0"}`, 148);
  octal(tar.reduce((sum, byte) => sum + byte), 148);
  tar.write(text, TAR_BLOCK);
  return tar;
}

function entry(task, { fails, output, provider, files = [] }) {
  const text = output(task);
  const tar = text ? bytes(...[{ name: "stdout", text }, ...files].map(member), Buffer.alloc(2 * TAR_BLOCK)) : Buffer.alloc(0);
  const end = { attempt: [task, 1], failure: fails(task) ? { Exited: 1 } : null, duration: "20ms" };
  const packed = text ? { size: tar.length, digest: sha256(tar).toString("hex") } : null;
  const json = Buffer.from(JSON.stringify({ outcome: { run: task, end, started: Date.now(), value: "", archive: packed }, node: provider }));
  const body = bytes(json, tar);
  return bytes(bigEndian(json.length), bigEndian(tar.length), bigEndian(crc32(body)), body);
}

/**
 * Makes the first `ended` tasks of a job end at the node `provider`. `fails` and `output` are functions of a task's number.
 * Tasks with output also have the `files`.
 */
export function fastForward(folder, id, progress) {
  const blocks = range(0, Math.floor(progress.ended / TASKS_PER_ROW) + 1);
  appendBatch(join(folder, "ledger"), blocks.map((number) => row(id, number, progress)));
  writeFileSync(join(folder, "results", id, "journal"), Buffer.concat(range(1, progress.ended).map((task) => entry(task, progress))));
}
