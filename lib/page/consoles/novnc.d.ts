// SPDX-License-Identifier: GPL-2.0-or-later
/** The part of noVNC that the page uses. The package has no types. */
export default class RFB extends EventTarget {
  constructor(target: HTMLElement, channel: WebSocket);
  viewOnly: boolean;
  scaleViewport: boolean;
  background: string;
  focus(): void;
  /** The guest's LED, or null while it is unknown. noVNC has no public way to read it. */
  readonly _remoteCapsLock: boolean | null;
  /** Presses and releases a key, unless `down` is given. */
  sendKey(keysym: number, code: string | null, down?: boolean): void;
}
