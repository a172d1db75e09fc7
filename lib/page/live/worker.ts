// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The worker that all tabs share. A browser opens only six connections to a host, so a stream for each tab
 * would block the sixth one. Where there is no SharedWorker, each tab runs this as a Worker of its own.
 */
import type { TabMessage } from "./messages.ts";
import { Mirror } from "./mirror.ts";

/** The first change is told at once, and those that follow it together after this time. */
const BATCH_MS = 250;

const tabs = new Set<MessagePort>();
let isWaiting = false;
let toldAt = -Infinity;

const mirror = new Mirror(() => {
  if (isWaiting) return;
  isWaiting = true;
  setTimeout(() => {
    isWaiting = false;
    toldAt = performance.now();
    const news = mirror.takeNews();
    for (const tab of tabs) tab.postMessage(news);
  }, toldAt + BATCH_MS - performance.now());
});

function greet(tab: MessagePort): void {
  tabs.add(tab);
  tab.onmessage = ({ data }: MessageEvent<TabMessage>) => {
    if (data === "leave") tabs.delete(tab);
    else mirror.connect();
  };
  const { whole } = mirror;
  tab.postMessage(whole);
  if (whole.link.state === "signed-out") mirror.connect();
}

// The types describe a window.
const scope: unknown = globalThis;
if ("onconnect" in globalThis) {
  addEventListener("connect", (event) => (event as MessageEvent).ports.forEach(greet));
} else greet(scope as MessagePort);
mirror.connect();
