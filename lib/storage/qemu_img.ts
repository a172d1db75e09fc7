// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { DISK_MAX_MIB } from "../model/limits.ts";
import { awaitedLater, inBackground } from "../std/background.ts";
import type { Logger } from "../diagnostics/log.ts";
import { delay } from "../std/delay.ts";
import { alsoAbortedBy, notify } from "../std/notices.ts";
import { Semaphore } from "../std/semaphore.ts";
import { settlesWithin } from "../std/timeout.ts";
import { type ProgramEnd, THE_FILE, theOther } from "../posix/file_programs.ts";
import type { Files } from "../posix/files.ts";
import type { ProgramLimits } from "../posix/confinement.ts";
import type { Content, MeasuredContent } from "./content.ts";
import type { ImageFormat } from "./location.ts";
import { DEVICES_ROOT, isBelow } from "../model/paths.ts";
import { floorSize } from "../model/sizes.ts";

type Runner = Pick<Files, "run" | "stop" | "activity">;

export interface QemuImgOptions {
  /** Name or path of the program. */
  readonly program: string;
  /** How many processes of each {@link Queue} may run at the same time. */
  readonly concurrency: number;
  /** How long a process may make no progress. */
  readonly timeoutMs: number;
  /** Whether thin qcow2 images and overlays get subclusters. Default: true. */
  readonly subclusters?: boolean | undefined;
  /** Instead of {@link GRACE_MS}. */
  readonly graceMs?: number | undefined;
  /** The storage of the images. */
  readonly files: Runner;
  /** Runs the jobs that have a volume on the network. */
  readonly networked?: (() => Promise<Runner>) | undefined;
  readonly log: Logger;
}

/**
 * How long a killed process may take to end before another one may start. On storage that hangs, it does not
 * end.
 */
const GRACE_MS = 5_000;
/** How many processes may hang before no others are started in their place. */
const MAX_STUCK = 8;

/** How long to wait for a killed process before it is killed again. */
const KILL_AGAIN_MS = 1_000;

/** More than qemu-img needs for the largest image. */
const MEMORY_MIB = 1_024;
/** More for each backing file: a large image has 32 MiB of cache, and its tables. */
const BASE_MEMORY_MIB = 64;
/** A copy of at most this much data does not wait for longer ones. */
const SMALL_COPY_MIB = 64;
/** How often progress is checked within the timeout. */
const CHECKS = 4;
/** How often the caller hears that its process advances. */
const ADVANCE_MS = 5_000;
/** The tables of a qcow2 image take at most this and a thousandth of the image's size. */
const METADATA_MIB = 64;

/** With subclusters, a first write of 4 KiB allocates 4 KiB instead of copying or zeroing 64 KiB. */
const SUBCLUSTERS = ["-o", "extended_l2=on,cluster_size=128k"];

/** ENOSPC and EDQUOT in the words of libc, because qemu-img does not print the errno. */
const NO_SPACE = /No space left on device|Disk quota exceeded/;
/** ENOMEM in the words of libc, GLib and QEMU. */
const NO_MEMORY = /memory|failed to allocate|Could not allocate metadata caches/;

/** What qemu-img says if a guest or another program has an image open. */
const LOCKED = /Failed to get (?:shared )?"[a-z ]+" lock/;

/** Jobs only wait for their own kind, so that short ones never wait for long ones. */
type Queue = "image changes" | "disk allocations" | "small disk copies" | "disk copies";

/** One run of qemu-img, which writes to the file at `path`. */
interface Job {
  readonly path: string;
  readonly args: readonly string[];
  /** The most that the file holds afterwards, without the tables of its format. */
  readonly maxMiB: number;
  /** What it copies. */
  readonly content?: Content & Partial<MeasuredContent>;
  readonly thick?: boolean;
  /** Whether it needs the network, if not for its content. */
  readonly isRemote?: boolean;
  /** Another program than qemu-img. */
  readonly program?: string;
  /** See FileProgram. */
  readonly others?: readonly string[];
  readonly literal?: readonly string[];
  /** Makes exit code 1 a result instead of a failure. */
  readonly onDifference?: () => void;
  /** Gets what it has printed. */
  readonly onOutput?: (text: string) => void;
}

/** The file into which content is written. */
type Target = Pick<Job, "path" | "maxMiB"> & { readonly format: ImageFormat | "vmdk" };

/** An image to be created. */
export interface NewImage {
  readonly path: string;
  readonly format: ImageFormat;
  /** It has a fraction if a copy has to be exactly as large as its source. */
  readonly sizeMiB: number;
  /** Whether to allocate all of its blocks at once. */
  readonly thick: boolean;
}

/**
 * Runs qemu-img(1): a limited number of processes at a time. One that stops making progress is
 * killed. The caller continues only when the process has ended, since it may write until then. But a process
 * that never ends does not block others.
 *
 * Each process has limits for memory, CPU time and the size of files, and no network (see serveFiles). It
 * is told the format of each image, and opens no backing file that a header names. It locks images as QEMU
 * does, so it refuses those that a guest writes to.
 */
export class QemuImg {
  readonly #program: string;
  readonly #timeoutMs: number;
  readonly #graceMs: number;
  readonly #files: Runner;
  readonly #networked: QemuImgOptions["networked"];
  readonly #log: Logger;
  readonly #concurrency: number;
  readonly #queues = new Map<Queue, Semaphore>();
  readonly #layout: readonly string[];
  #stuck = 0;

  constructor(
    { program, concurrency, timeoutMs, graceMs = GRACE_MS, files, networked, log, subclusters = true }:
      QemuImgOptions,
  ) {
    this.#layout = subclusters ? SUBCLUSTERS : [];
    this.#program = program;
    this.#timeoutMs = timeoutMs;
    this.#graceMs = graceMs;
    this.#files = files;
    this.#networked = networked;
    this.#log = log;
    this.#concurrency = concurrency;
  }

  /** How long a copy may make no progress. */
  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /**
   * Runs `qemu-img create` on an existing file of ours, since it would truncate any other file too. Thick
   * images use fallocate(2) instead of writing zeros; if the file system does not support that, libc writes
   * to each block.
   *
   * @throws VirtxError storage or no_space (with the message of qemu-img), unavailable (the file is missing),
   * timeout, cancelled (the signal aborted)
   */
  async create(image: NewImage, signal?: AbortSignal): Promise<void> {
    const { path, format, sizeMiB } = image;
    const options = ["-o", preallocation(image), ...format === "qcow2" && !image.thick ? this.#layout : []];
    const args = ["create", "-q", "-f", format, ...options, THE_FILE, sizeOf(image)];
    await this.#run({ path, args, maxMiB: sizeMiB, thick: image.thick }, signal);
  }

  /**
   * Writes content into an image that {@link create} has just made. Throws as that, and `disk_in_use`.
   * @param target isOffloaded: the file system copies if it can (copy_file_range(2)). Zeros are copied, too
   */
  async fill(
    content: Content,
    target: Target & { isOffloaded?: boolean; bandwidthMiB?: number | undefined },
    signal?: AbortSignal,
  ): Promise<void> {
    const { path, format, maxMiB, isOffloaded } = target;
    const how = ["-n", "--target-is-zero", ...isOffloaded ? ["-C"] : [], ...limitedTo(target.bandwidthMiB)];
    const args = ["convert", ...how, "-O", format, opened(content), THE_FILE];
    await this.#run({ path, args, maxMiB, content }, signal);
  }

  /**
   * Compresses content into an image that {@link createCompressed} has just made. Throws as {@link fill}.
   * @param target.isIncrement takes only what the top file has, with its zeros. The content needs its true
   * bases, since qemu-img copies a partial last cluster in any case
   * @param target.isOrdered gives the same file for the same content, but uses only one core
   */
  async compress(
    content: MeasuredContent,
    target: { path: string; isIncrement: boolean; isOrdered: boolean; bandwidthMiB?: number | undefined },
    signal?: AbortSignal,
  ): Promise<void> {
    const { path } = target;
    const sources = filesOf(content);
    const args = [
      ...["convert", "-n", "-c", "-O", "qcow2"],
      // With -n, the name of the base is neither opened nor recorded.
      ...target.isIncrement ? ["-B", "base", "-F", "qcow2"] : ["--target-is-zero"],
      ...target.isOrdered ? [] : ["-W"],
      ...limitedTo(target.bandwidthMiB),
      opened(content),
      opened({ file: path, format: "qcow2" }, sources.length),
    ];
    await this.#run(
      { path, args, content, others: [...sources, path], maxMiB: content.bytes / 2 ** 20 },
      signal,
    );
  }

  /** Whether a guest would see the same in both. Holes are not read. Throws as {@link fill}. */
  async isIdentical(content: MeasuredContent, other: Content, signal?: AbortSignal): Promise<boolean> {
    let isIdentical = true;
    await this.#run({
      path: content.file,
      args: ["compare", "-q", opened(content), opened(other, filesOf(content).length)],
      content,
      others: [...filesOf(content), ...filesOf(other)],
      isRemote: other.remote !== undefined,
      maxMiB: 0,
      onDifference: () => isIdentical = false,
    }, signal);
    return isIdentical;
  }

  /** Writes content into a new volume that reads as zeros. Throws as {@link fill}. */
  async fillVolume(content: MeasuredContent, volume: Content, signal?: AbortSignal): Promise<void> {
    const args = [
      "convert",
      "-n",
      "--target-is-zero",
      "-W",
      "-t",
      "none",
      "-O",
      "raw",
      opened(content),
      opened(volume),
    ];
    await this.#run({ path: volume.file, args, maxMiB: 0, content, isRemote: !!volume.remote }, signal);
  }

  /**
   * Copies ranges of content into a qcow2 image that lacks them, by copy-on-read. Zeros are recorded too, so
   * they hide the data of the image's backing file. Throws as {@link fill}.
   */
  async copyRanges(
    content: MeasuredContent,
    path: string,
    ranges: readonly Extent[],
    signal?: AbortSignal,
  ): Promise<void> {
    const bases = [content, ...content.bases ?? []];
    const overlay = {
      ...content,
      file: path,
      format: "qcow2",
      remote: undefined,
      isUnlocked: false,
      bases,
    } as const;
    const reads = ranges.flatMap(({ offset, length }) => ["-c", `read -q ${offset} ${length}`]);
    const args = ["-C", "-t", "writeback", ...reads, "-c", "flush", opened(overlay)];
    const program = this.#program.replace(/img$/, "io"), maxMiB = content.bytes / 2 ** 20;
    await this.#run({ program, path, args, maxMiB, content: overlay, isRemote: !!content.remote }, signal);
  }

  /**
   * The parts of a range that read as zeros although they count as allocated: the holes of a raw file, and
   * the zero clusters of qcow2. No data is read. Throws as {@link fill}.
   */
  async allocatedZeros(
    content: Content,
    { offset, length }: Extent,
    signal?: AbortSignal,
  ): Promise<Extent[]> {
    const args = [
      "map",
      "--output=json",
      `--start-offset=${offset}`,
      `--max-length=${length}`,
      opened(content),
    ];
    let output = "";
    const onOutput = (text: string): void => void (output = text);
    await this.#run({ path: content.file, args, others: filesOf(content), maxMiB: 0, onOutput }, signal);
    const map: readonly { start: number; length: number; zero: boolean; present?: boolean }[] = JSON.parse(
      output,
    );
    return map.filter(({ zero, present }) => zero && present).map(({ start, length }) => ({
      offset: start,
      length,
    }));
  }

  /**
   * Marks whole clusters of a new qcow2 image as zero. Its base stays closed, and the caller has to sync it.
   * Throws as {@link fill}.
   */
  async writeZeros(
    path: string,
    bytes: number,
    ranges: readonly Extent[],
    signal?: AbortSignal,
  ): Promise<void> {
    const writes = ranges.flatMap(({ offset, length }) => ["-c", `write -q -z ${offset} ${length}`]);
    const args = ["-t", "unsafe", ...writes, "-c", "flush", opened({ file: path, format: "qcow2" })];
    const program = this.#program.replace(/img$/, "io");
    await this.#run({ program, path, args, others: [path], maxMiB: bytes / 2 ** 20 }, signal);
  }

  /** Makes the first sector of a new qcow2 image non-zero. Its base stays closed. Throws as {@link fill}. */
  async writeFiller(path: string, bytes: number): Promise<void> {
    const args = ["-c", "write -q -P 255 0 512", opened({ file: path, format: "qcow2" })];
    const program = this.#program.replace(/img$/, "io");
    await this.#run({ program, path, args, others: [path], maxMiB: bytes / 2 ** 20 });
  }

  /** Writes content in another format to an existing file of ours. Throws as {@link fill}. */
  async convert(content: Content, { path, format, maxMiB }: Target, signal?: AbortSignal): Promise<void> {
    const options = format === "vmdk" ? ["-o", "subformat=streamOptimized"] : []; // as in an OVA
    const args = ["convert", "-O", format, ...options, opened(content), THE_FILE];
    await this.#run({ path, args, maxMiB, content }, signal);
  }

  /**
   * Makes an existing file of ours an empty qcow2 image. Throws as {@link create}.
   * @param base the backing file for its header, which is not opened
   * @param subclusters false if a reader of its tables does not know them
   */
  async createOverlay(
    path: string,
    base: string | undefined,
    bytes: number,
    subclusters = true,
  ): Promise<void> {
    const args = ["create", "-q", "-f", "qcow2", ...subclusters ? this.#layout : [], THE_FILE, String(bytes)];
    await this.#run({ path, args, literal: base ? naming(base) : [], maxMiB: bytes / 2 ** 20 });
  }

  /** The same without a backing file, and with the largest clusters that qcow2 has. */
  async createCoarse(path: string, bytes: number): Promise<void> {
    const args = ["create", "-q", "-f", "qcow2", "-o", "cluster_size=2M", THE_FILE, String(bytes)];
    await this.#run({ path, args, maxMiB: bytes / 2 ** 20 });
  }

  /** Like {@link createOverlay} without subclusters, for clusters that are compressed with zstd. */
  async createCompressed(path: string, base: string | undefined, bytes: number): Promise<void> {
    const args = ["create", "-q", "-f", "qcow2", "-o", "compression_type=zstd", THE_FILE, String(bytes)];
    await this.#run({ path, args, literal: base ? naming(base) : [], maxMiB: bytes / 2 ** 20 });
  }

  /** Names another backing file in a header. No data is read or moved. Throws as {@link fill}. */
  async rebase(path: string, base: string, format?: "qcow2" | "raw"): Promise<void> {
    const args = ["rebase", "-q", "-f", "qcow2", THE_FILE];
    await this.#run({ path, args, literal: naming(base, format), maxMiB: DISK_MAX_MIB });
  }

  /** Writes an image into its first base, and leaves it as it is. Throws as {@link fill}. */
  async commit(content: Content, signal?: AbortSignal, bandwidthMiB?: number): Promise<void> {
    const args = ["commit", "-q", "-d", "-t", "writeback", ...limitedTo(bandwidthMiB), opened(content)];
    await this.#run({ path: content.file, args, content, maxMiB: DISK_MAX_MIB }, signal);
  }

  /** Adds or removes a bitmap in which QEMU records the writes to a qcow2 image. Throws as {@link fill}. */
  async bitmap(path: string, action: "add" | "remove", name: string): Promise<void> {
    const args = ["bitmap", `--${action}`, opened({ file: path, format: "qcow2" })];
    await this.#run({ path, args, literal: [name], others: [path], maxMiB: DISK_MAX_MIB });
  }

  /** Gives a qcow2 image a bitmap of another one of the same size. Throws as {@link fill}. */
  async copyBitmap(from: string, path: string, name: string): Promise<void> {
    const args = [
      "bitmap",
      "--add",
      "--merge",
      name,
      "-b",
      theOther(1),
      "-F",
      "qcow2",
      opened({ file: path, format: "qcow2" }),
    ];
    await this.#run({ path, args, literal: [name], others: [path, from], maxMiB: DISK_MAX_MIB });
  }

  /** Enlarges an image. qemu-img refuses to make it smaller. Throws as {@link fill}. */
  async grow(image: NewImage): Promise<void> {
    const { path, format } = image;
    const args = ["resize", "-q", `--${preallocation(image)}`, opened({ file: path, format }), sizeOf(image)];
    // Internal snapshots can make a file larger than its disk.
    await this.#run({ path, args, others: [path], thick: image.thick, maxMiB: DISK_MAX_MIB });
  }

  async #run(job: Job, signal?: AbortSignal): Promise<void> {
    await using _held = await job.content?.hold?.();
    if (!job.content?.verify) return await this.#queue(job, signal);
    // Both read the same pages at once. Nobody uses the copy until this resolves.
    const damaged = new AbortController();
    const copying = awaitedLater(this.#queue(job, alsoAbortedBy(signal, damaged.signal)));
    try {
      await job.content.verify(signal);
    } catch (error) {
      damaged.abort();
      await copying.catch(() => {}); // the damage explains more
      throw error;
    }
    await copying;
  }

  async #queue(job: Job, signal?: AbortSignal): Promise<void> {
    const stop = new AbortController();
    const queue = queueOf(job), places = this.#queues.get(queue) ?? new Semaphore(this.#concurrency);
    this.#queues.set(queue, places);
    const cancel = () =>
      stop.abort(new VirtxError("cancelled", msg`it was cancelled`, { cause: signal?.reason }));
    signal?.addEventListener("abort", cancel);
    try {
      if (signal?.aborted) cancel();
      notify(signal, {
        waitsFor: `other ${queue} on its host (provision-concurrency is ${this.#concurrency})`,
      });
      const { ended } = await places.run(async () => {
        notify(signal, { waitsFor: undefined });
        stop.signal.throwIfAborted();
        const ended = this.#start(job, stop, signal);
        await this.#endedOrStuck(ended, job.path, stop.signal);
        return { ended };
      }, stop.signal);
      await ended;
    } finally {
      notify(signal, { waitsFor: undefined });
      signal?.removeEventListener("abort", cancel);
    }
  }

  /** Resolves when the process has ended, or when it was killed and still does not end. */
  async #endedOrStuck(ended: Promise<void>, path: string, killed: AbortSignal): Promise<void> {
    const over = ended.catch(() => {});
    const { promise: isKilled, resolve } = Promise.withResolvers<void>();
    killed.addEventListener("abort", () => resolve(), { once: true });
    if (killed.aborted) resolve();
    await Promise.race([over, isKilled]);
    if (await settlesWithin(this.#graceMs, over)) return;
    if (this.#stuck >= MAX_STUCK) return await over;
    this.#stuck++;
    this.#log.warn("qemu-img was killed and does not end", { path, stuck: this.#stuck });
    inBackground(over.then(() => this.#stuck--));
  }

  /** Resolves when the process has ended, also if it was killed. */
  async #start(
    { path, maxMiB, args, literal, content, others = content && filesOf(content), ...job }: Job,
    stop: AbortController,
    caller: AbortSignal | undefined,
  ): Promise<void> {
    const files = (job.isRemote || content?.remote) && this.#networked
      ? await this.#networked()
      : this.#files;
    stop.signal.throwIfAborted();
    const [id, killed, over] = [crypto.randomUUID(), stop.signal, new AbortController()];
    const copiedMiB = content ? Math.max(maxMiB, (content.bytes ?? 0) / 2 ** 20) : 0;
    const limits = {
      memoryBytes: (MEMORY_MIB + BASE_MEMORY_MIB * (content?.bases?.length ?? 0)) * 2 ** 20,
      // The kernel enforces it even after virtxd has ended. No working copy needs a second for a MiB.
      cpuSeconds: Math.ceil(this.#timeoutMs / 1_000 + copiedMiB),
      fileBytes: (Math.ceil(maxMiB * 1.001) + METADATA_MIB) * (1 << 20),
    };
    const ended = files.run(path, id, {
      args,
      literal,
      others,
      program: job.program ?? this.#program,
      limits,
      ...job.onOutput && { keepsOutput: true },
    });
    // The executable may not look at a device, so only the program's own I/O shows that it advances.
    const watched = isBelow(path, DEVICES_ROOT) ? "/" : path;
    inBackground(this.#stopIfStalled(files, watched, id, stop, over.signal));
    if (caller) inBackground(reportAdvances(() => files.activity(watched, id, true), caller, over.signal));
    const kill = () => inBackground(this.#kill(files, id, ended));
    killed.addEventListener("abort", kill);
    try {
      const end = await ended;
      if (end.code === 1 && job.onDifference) job.onDifference();
      else if (end.code !== 0) throw failureOf(end, path, limits);
      job.onOutput?.(end.stdout ?? "");
    } finally {
      over.abort();
      killed.removeEventListener("abort", kill);
      killed.throwIfAborted(); // the reason for killing it counts more than how it ended
    }
  }

  async #stopIfStalled(
    files: Runner,
    path: string,
    id: string,
    stop: AbortController,
    over: AbortSignal,
  ): Promise<void> {
    let last: string | undefined, isAsking = false, idle = 0;
    while (idle <= CHECKS) {
      await delay(this.#timeoutMs / CHECKS, over).catch(() => {});
      if (over.aborted) return;
      idle++;
      if (isAsking) continue; // the storage hangs
      isAsking = true;
      inBackground(
        files.activity(path, id).catch(() => last).then((now) => {
          if (now !== last) idle = 0;
          [last, isAsking] = [now, false];
        }),
      );
    }
    stop.abort(
      new VirtxError(
        "timeout",
        msg`qemu-img made no progress for ${this.#timeoutMs / 1_000} s (provision-timeout)`,
      ),
    );
  }

  /** Tries to kill the process until it has ended, because requests fail while the storage hangs. */
  async #kill(files: Runner, id: string, ended: Promise<unknown>): Promise<void> {
    do await files.stop(id).catch(() => {}); while (!await settlesWithin(KILL_AGAIN_MS, ended));
  }
}

/** Notifies the caller whenever the activity of its process has changed, until that is over. */
async function reportAdvances(
  activity: () => Promise<string>,
  caller: AbortSignal,
  over: AbortSignal,
): Promise<void> {
  let last: string | undefined;
  while (await delay(ADVANCE_MS, over).then(() => true, () => false)) {
    const now = await activity().catch(() => last);
    if (now !== last) notify(caller, { hasAdvanced: true });
    last = now;
  }
}

function queueOf({ content, thick }: Job): Queue {
  if (content === undefined) return thick ? "disk allocations" : "image changes";
  return (content.physicalMiB ?? Infinity) <= SMALL_COPY_MIB ? "small disk copies" : "disk copies";
}

function limitedTo(bandwidthMiB: number | undefined): readonly string[] {
  return bandwidthMiB ? ["-r", `${bandwidthMiB}M`] : [];
}

function preallocation({ thick }: NewImage): string {
  return `preallocation=${thick ? "falloc" : "off"}`;
}

function sizeOf({ sizeMiB }: NewImage): string {
  return Number.isInteger(sizeMiB) ? `${sizeMiB}M` : String(sizeMiB * 2 ** 20);
}

/**
 * Names an image with all that QEMU would otherwise take from its content (qemu-img(1), "json:").
 * @param first the position of its top file among the job's other files
 */
function opened(content: Content, first: number = 0): string {
  const node = [content, ...content.bases ?? []].reduceRight<object | null>(
    (below, { file: filename, format, part, remote, isDevice, isUnlocked }, at) => {
      // The path of a device is a link that only root can change.
      const device = isDevice ? { driver: "host_device", filename, cache: { direct: true } } : undefined;
      const whole = remote ?? device ?? { driver: "file", filename: theOther(first + at) };
      const file = part ? { driver: "raw", offset: part.offset, size: part.size, file: whole } : whole;
      // Otherwise QEMU takes the size of some VHDs from their geometry, which cuts off their end.
      if (format === "vpc") return { driver: format, force_size_calc: "current_size", file };
      const backing = format === "qcow2" || format === "vmdk" ? below : undefined;
      // The files below inherit it.
      return { driver: format, backing, file, ...isUnlocked && { "force-share": true } };
    },
    null,
  );
  return `json:${JSON.stringify(node)}`;
}

/** The files that {@link opened} stands for. */
function filesOf({ file, bases = [] }: Content): readonly string[] {
  return [file, ...bases.map(({ file }) => file)];
}

/** The options that write a backing file into a header, without opening it. */
function naming(base: string, format = base.endsWith(".qcow2") ? "qcow2" : "raw"): readonly string[] {
  if (base === "") return ["-u", "-b", ""];
  return ["-u", "-b", base, "-F", format];
}

/** Why qemu-img failed: its own message, without the name of the program and of the temporary file. */
function failureOf({ code, signal, stderr }: ProgramEnd, path: string, limits: ProgramLimits): VirtxError {
  const [last = ""] = stderr.trim().split(/^qemu-img: /m).slice(-1); // the messages before it are consequences
  const words = last.replaceAll(path, "image").replace(/^image: |^Could not open 'json:.*}': /, "");
  if (LOCKED.test(words)) {
    return new VirtxError("disk_in_use", msg`a guest or another program has the image open`);
  }
  if (NO_SPACE.test(words)) return new VirtxError("no_space", words);
  const limit = signal === "SIGXCPU"
    ? msg`${limits.cpuSeconds} s of CPU time`
    : signal === "SIGXFSZ"
    ? msg`${floorSize(limits.fileBytes / (1 << 20))} in a file`
    : NO_MEMORY.test(words)
    ? msg`${floorSize(limits.memoryBytes / 2 ** 20)} of memory`
    : undefined;
  if (limit !== undefined) return new VirtxError("storage", msg`qemu-img took more than ${limit}`);
  return new VirtxError(
    "storage",
    words || msg`qemu-img ended ${signal ? msg`by ${signal}` : msg`with exit code ${code}`}`,
  );
}
