// SPDX-License-Identifier: GPL-2.0-or-later
import { type OriginState, parseStates } from "./origins.ts";
import { VirtxError } from "../model/error.ts";
import { HOST_VMS_MAX } from "../model/limits.ts";
import type { VmInfo } from "../model/vm.ts";

/**
 * The states of origins as lines of JSON (application/x-ndjson), so that both sides only handle a piece at a
 * time. The VMs of a state can be spread over several consecutive lines. All but the last of them have
 * `"more": true`.
 */

/** The approximate length of a line in characters, which takes a few milliseconds to handle. */
const LINE_LENGTH = 32 * 1024;
/** The longest line that is accepted. One VM with the most custom fields has 70 KB. */
const LINE_LENGTH_MAX = 1024 * 1024;

/** The lines with their line breaks. They are made on demand. */
export function* encodeStates(states: Iterable<OriginState>): Generator<string> {
  for (const state of states) {
    const { uuid, epoch, seq, digest, base, vms } = state;
    let first: Partial<OriginState> = { host: state.host, report: state.report, gone: state.gone };
    for (let from = 0; first.gone !== undefined || from < vms.length;) {
      const to = pieceEnd(vms, from);
      const more = to < vms.length;
      yield JSON.stringify({ uuid, epoch, seq, digest, base, ...first, vms: vms.slice(from, to), more }) +
        "\n";
      first = {};
      from = to;
    }
  }
}

function pieceEnd(vms: readonly VmInfo[], from: number): number {
  let length = 0;
  let to = from;
  for (; to < vms.length && length < LINE_LENGTH; to++) length += lengthOf(vms[to]);
  return to;
}

/** The approximate length of its JSON. */
function lengthOf(vm: VmInfo | undefined): number {
  return 200 + (vm?.custom.reduce((sum, { name, value }) => sum + name.length + value.length + 22, 0) ?? 0);
}

/** A state that may still lack VMs. */
type GrowingState = Omit<OriginState, "vms"> & { readonly vms: VmInfo[] };

/** Joins the lines to states. Every line is checked. */
export class StateReader {
  readonly #states: GrowingState[] = [];
  #rest = "";
  #more = false;

  /** @throws VirtxError invalid */
  take(text: string): void {
    const end = text.lastIndexOf("\n");
    const lines = end < 0 ? [] : (this.#rest + text.slice(0, end)).split("\n");
    this.#rest = end < 0 ? this.#rest + text : text.slice(end + 1);
    if (this.#rest.length > LINE_LENGTH_MAX) throw broken(`a line is longer than ${LINE_LENGTH_MAX}`);
    for (const line of lines) this.#takeLine(line);
  }

  /**
   * Returns all states. Call it after the last text.
   * @throws VirtxError invalid
   */
  finish(): readonly OriginState[] {
    if (this.#rest !== "" || this.#more) throw broken("they break off");
    return this.#states;
  }

  #takeLine(line: string): void {
    let value: { readonly more?: unknown } | null;
    try {
      value = JSON.parse(line);
    } catch (cause) {
      throw broken("a line is not JSON", cause);
    }
    const [piece] = parseStates([value]);
    const last = this.#states.at(-1);
    if (piece === undefined) return;
    if (!this.#more || !last) this.#states.push({ ...piece, vms: [...piece.vms] });
    else if (last.uuid !== piece.uuid || last.epoch !== piece.epoch || last.seq !== piece.seq) {
      throw broken("a state's lines are not together");
    } else if (last.vms.length + piece.vms.length > HOST_VMS_MAX) {
      throw broken(`a host has more than ${HOST_VMS_MAX} VMs`);
    } else for (const vm of piece.vms) last.vms.push(vm);
    this.#more = value?.more === true;
    if (this.#more && piece.vms.length === 0) throw broken("a line announces more VMs, but has none");
  }
}

function broken(why: string, cause?: unknown): VirtxError {
  return new VirtxError("invalid", `Cannot take over the states: ${why}`, { cause });
}
