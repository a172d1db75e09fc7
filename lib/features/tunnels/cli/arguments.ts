// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { isAbsolute } from "../../../posix/local_path.ts";
import { PORT_MAX } from "../model/protocol.ts";

export interface PortPair {
  /** 0 for any free port. */
  readonly local: number;
  readonly guest: number;
}

/** Reads `80`, `8000:80` or `:80`. @throws VirtxError invalid */
export function parsePorts(text: string): PortPair {
  const [, local, guest] = /^(?:(\d{0,5}):)?(\d{1,5})$/.exec(text) ?? [];
  const pair = { local: Number(local ?? guest), guest: Number(guest) };
  if (pair.guest > 0 && Math.max(pair.guest, pair.local) <= PORT_MAX) return pair;
  throw new VirtxError(
    "invalid",
    `Invalid port ${JSON.stringify(text)}: use PORT or LOCAL:PORT, from 1 to ${PORT_MAX}`,
  );
}

export interface Copy {
  readonly vm: string;
  /** The sources, then the destination. */
  readonly paths: readonly { readonly isInGuest: boolean; readonly path: string }[];
}

/** Reads the arguments of `vm cp`. As for scp, a colon after a slash is part of a local name. */
export function parseCopy(words: readonly string[]): Copy {
  const vms = words.map((word) => isAbsolute(word) ? undefined : /^([^/:]+):/.exec(word)?.[1]);
  const [vm, ...others] = new Set(vms.filter((name) => name !== undefined));
  const isUpload = vms.at(-1) !== undefined;
  const isOneWay = vms.slice(0, -1).every((name) => (name === undefined) === isUpload);
  if (words.length < 2 || vm === undefined || others.length > 0 || !isOneWay) {
    throw new VirtxError(
      "invalid",
      "Name sources and a destination, with one side in a VM: FILE VM:PATH, or VM:PATH FILE",
    );
  }
  const paths = words.map((word, at) => ({
    isInGuest: !!vms[at],
    path: vms[at] ? word.slice(vm.length + 1) : word,
  }));
  return { vm, paths };
}

/** Makes a Windows program take a text as one word, by the rules of CommandLineToArgvW. */
export function windowsWord(text: string): string {
  return `"${text.replace(/\\+(?="|$)/g, "$&$&").replaceAll('"', '\\"')}"`;
}

/** Makes a POSIX shell take a text as one word. */
export function shellWord(text: string): string {
  return /^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
