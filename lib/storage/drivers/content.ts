// SPDX-License-Identifier: GPL-2.0-or-later
/** An image file whose content is copied. Its header was found to name no other file. */
export interface Content {
  /** Its real path on this host. */
  readonly file: string;
  /** The name of its format in QEMU. */
  readonly format: "qcow2" | "raw" | "vmdk" | "vhdx" | "vdi" | "vpc";
  /** QEMU's options for a volume on the network. `file` is then the one with its login. */
  readonly remote?: Readonly<Record<string, string>> | undefined;
  /** Set if `file` is a block device. It only exists during {@link hold}. */
  readonly isDevice?: boolean;
  /** Where the image is in the file, if that is an archive. In bytes. */
  readonly part?: { readonly offset: number; readonly size: number } | undefined;
  /** The files below it, the nearest first. They are used instead of the one that a header names. */
  readonly bases?: readonly Content[] | undefined;
  /** Throws if these files differ from their checksums. QemuImg calls it before it reads them. */
  readonly verify?: (signal?: AbortSignal) => Promise<void>;
  /** Keeps these files from being replaced. QemuImg holds them while it reads. */
  readonly hold?: () => Promise<AsyncDisposable>;
  /** Reads it and its bases without locking writers out. The caller finds out whether they have changed. */
  readonly isUnlocked?: boolean | undefined;
}

/** The same for a format that virtxd can measure. */
export interface MeasuredContent extends Content {
  /** The size that a guest sees. */
  readonly bytes: number;
  /** The space that it takes. */
  readonly physicalMiB: number;
  /** Set if it is a CD rather than a disk. */
  readonly isIso?: boolean;
}
