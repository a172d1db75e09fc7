// SPDX-License-Identifier: GPL-2.0-or-later
/** The syntax of a .vmx file. It remembers which keys have been read, so that the others can be named. */
import { refuse } from "../../storage/formats/slice.ts";
import type { Unread } from "./unread.ts";

/** Keys are asked for in lower case, since VMware ignores their case. */
export class VmxFile {
  readonly #values = new Map<string, string>();
  readonly #ambiguous = new Set<string>();
  /** The keys as they are written. */
  readonly #unread = new Map<string, string>();

  /** @throws VirtxError invalid */
  constructor(text: string) {
    for (const [index, line] of text.split(/\r\n?|\n/).map((line) => line.trim()).entries()) {
      if (line === "" || line.startsWith("#")) continue;
      const [, written = "", quoted, bare] =
        /^([^\s=]+)\s*=\s*(?:"([^"]*)"|([^\s#"]+)|$)\s*(?:#|$)/.exec(line) ??
          refuse(`line ${index + 1} is not key = "value"`);
      const value = (quoted ?? bare ?? "")
        .replace(/\|([0-7][0-9a-f])/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
      const key = written.toLowerCase();
      if ((this.#values.get(key) ?? value).toLowerCase() !== value.toLowerCase()) this.#ambiguous.add(key);
      this.#values.set(key, value);
      this.#unread.set(key, written);
    }
  }

  get keys(): readonly string[] {
    return [...this.#values.keys()];
  }

  /** Reads a value that is carried over. @throws VirtxError invalid: the file has two */
  get(key: string): string {
    this.#unread.delete(key);
    return this.#ambiguous.has(key) ? refuse(`it has two values for ${key}`) : this.peek(key);
  }

  /** Reads a value that still counts as not carried over. */
  peek(key: string): string {
    return this.#values.get(key) ?? "";
  }

  /** Reads a value only if `convert` has an equivalent for it. */
  takeAs<T>(key: string, convert: (text: string) => T | undefined): T | undefined {
    const result = this.#values.has(key) ? convert(this.peek(key)) : undefined;
    if (result !== undefined) this.get(key);
    return result;
  }

  isOn(key: string): boolean {
    return /^(true|yes|1)$/i.test(this.get(key));
  }

  unread(): readonly Unread[] {
    return [...this.#unread].map(([key, written]) => ({
      key: written.replace(/^\./, ""),
      value: this.peek(key),
    }));
  }
}
