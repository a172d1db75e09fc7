// SPDX-License-Identifier: GPL-2.0-or-later
/** Who may access a new file, whatever the umask is. */
export interface FileAccess {
  readonly mode: number;
  /** A user ID. */
  readonly owner: number;
}

/** A file that is open for writing. Disposing closes it. */
export interface NewFile extends Disposable {
  /** @returns how many of the bytes were written */
  writeAt(bytes: Uint8Array<ArrayBuffer>, offset: number): number;
  truncate(length: number): void;
  setAccess(access: FileAccess): void;
  sync(): void;
}

/** The system calls behind UserFiles. `errnoCode` and `systemReason` can read their errors. */
export interface FileCalls extends Disposable {
  /** Fails if there is anything at the path. */
  createNew(path: string, mode: number): NewFile;
  rename(from: string, to: string): void;
  unlink(path: string): void;
  mkdir(path: string, mode: number): void;
  chmod(path: string, mode: number): void;
  symlink(target: string, path: string): void;
}
