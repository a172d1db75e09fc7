// SPDX-License-Identifier: GPL-2.0-or-later
import { formatAddress, parseAddress, type SocketAddress } from "../std/address.ts";
import { durationMs, UNITS_MS } from "../std/duration.ts";
import { parseIp } from "../std/ip.ts";

/**
 * The type of a setting, in TOML and in other sources. Its readers return `undefined` for an invalid value.
 */
export interface ValueType<T> {
  /** Completes "must be …": "an absolute path". */
  readonly expected: string;
  /** Follows the flag in the help. Empty if the flag takes no value. */
  readonly placeholder: string;
  /** Whether the flag can be repeated. */
  readonly repeatable?: boolean;
  /** Reads a value from TOML. */
  read(value: unknown): T | undefined;
  /** Reads a value from a flag or an environment variable. */
  fromText(text: string): T | undefined;
  /** The inverse of `fromText`. */
  toText(value: T): string;
  /** The inverse of `read`. */
  toToml(value: T): string;
}

/** A type whose values are a single word or text in all sources. */
function textual<T>(o: {
  expected: string;
  placeholder: string;
  fromText: (text: string) => T | undefined;
  toText: (value: T) => string;
}): ValueType<T> {
  return {
    expected: o.expected,
    placeholder: o.placeholder,
    fromText: o.fromText,
    toText: o.toText,
    read: (value) => typeof value === "string" ? o.fromText(value) : undefined,
    toToml: (value) => JSON.stringify(o.toText(value)),
  };
}

/** A text that matches a pattern. */
export function text(placeholder: string, expected: string, pattern: RegExp): ValueType<string> {
  const fromText = (text: string) => pattern.test(text) ? text : undefined;
  return textual({ expected, placeholder, fromText, toText: (value) => value });
}

/** One of these words. */
export function choice<const W extends string>(...words: readonly W[]): ValueType<W> {
  return textual({
    expected: `one of ${words.join(", ")}`,
    placeholder: words.join("|"),
    fromText: (text) => words.find((word) => word === text),
    toText: (value) => value,
  });
}

/** A value or "none", which is null. */
export function optional<T>(type: ValueType<T>): ValueType<T | null> {
  return {
    expected: `${type.expected}, or "none"`,
    placeholder: `${type.placeholder}|none`,
    fromText: (text) => text === "none" ? null : type.fromText(text),
    read: (value) => value === "none" ? null : type.read(value),
    toText: (value) => value === null ? "none" : type.toText(value),
    toToml: (value) => value === null ? '"none"' : type.toToml(value),
  };
}

export const absolutePath: ValueType<string> = text("path", "an absolute path", /^\/[^\0]*$/);

/** A time span in milliseconds, written with its unit. The bounds are inclusive. */
export function duration(minMs: number, maxMs: number): ValueType<number> {
  return textual({
    expected: `a time from ${formatDuration(minMs)} to ${
      formatDuration(maxMs)
    } with its unit (ms, s, m, h, d)`,
    placeholder: "time",
    fromText: (text) => {
      const ms = durationMs(text);
      return ms !== undefined && ms >= minMs && ms <= maxMs ? ms : undefined;
    },
    toText: formatDuration,
  });
}

/** Writes a time span in the largest unit that gives a whole number: 90000 is "90s". */
function formatDuration(ms: number): string {
  for (const unit of ["h", "m", "s"] as const) {
    if (ms % UNITS_MS[unit] === 0 && (ms > 0 || unit === "s")) return `${ms / UNITS_MS[unit]}${unit}`;
  }
  return `${ms}ms`;
}

/** A whole number. The bounds are inclusive. */
export function integer(min: number, max: number): ValueType<number> {
  const within = (value: number) =>
    Number.isInteger(value) && value >= min && value <= max ? value : undefined;
  return {
    expected: `a whole number from ${min} to ${max}`,
    placeholder: "number",
    fromText: (text) => /^\d{1,15}$/.test(text) ? within(Number(text)) : undefined,
    read: (value) => typeof value === "number" ? within(value) : undefined,
    toText: String,
    toToml: String,
  };
}

/** False unless the flag is given. */
export const switchType: ValueType<boolean> = {
  expected: "true or false",
  placeholder: "",
  read: (value) => typeof value === "boolean" ? value : undefined,
  fromText: (text) => text === "true" ? true : text === "false" ? false : undefined,
  toText: String,
  toToml: String,
};

/**
 * Several values of one type: separated by commas, as a repeated flag, or as a TOML array. "none" and an
 * empty text are no values.
 */
export function list<T>(item: ValueType<T>): ValueType<readonly T[]> {
  const all = <V>(values: readonly V[], read: (value: V) => T | undefined): readonly T[] | undefined => {
    const results = values.map(read);
    return results.includes(undefined) ? undefined : results.filter((value) => value !== undefined);
  };
  return {
    expected: `a list, each entry ${item.expected}; or "none"`,
    placeholder: `${item.placeholder},…|none`,
    repeatable: true,
    fromText: (text) =>
      text === "" || text === "none" ? [] : all(text.split(",").map((part) => part.trim()), item.fromText),
    read: (value) => value === "none" ? [] : Array.isArray(value) ? all(value, item.read) : undefined,
    toText: (values) => values.map(item.toText).join(",") || "none",
    toToml: (values) => `[${values.map(item.toToml).join(", ")}]`,
  };
}

/** Whether the address can only be reached from this machine. */
export function isLoopback({ hostname }: SocketAddress): boolean {
  return hostname === "localhost" || hostname === "::1" || hostname.startsWith("127.");
}

/** An IP address or "localhost", and a port. Port 0 chooses a free one. */
export const listenAddress: ValueType<SocketAddress> = textual({
  expected: "an IP address and port such as 127.0.0.1:8080 or [::1]:8080",
  placeholder: "address:port",
  fromText: (text) => {
    const address = parseAddress(text);
    return address && (address.hostname === "localhost" || parseIp(address.hostname)) ? address : undefined;
  },
  toText: formatAddress,
});
