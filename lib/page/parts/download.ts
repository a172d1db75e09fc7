// SPDX-License-Identifier: GPL-2.0-or-later
/** How long the browser has to begin saving the file. */
const DOWNLOAD_MS = 60_000;

/** Has the browser save a file that the page has made. */
export function download(name: string, content: Blob): void {
  const href = URL.createObjectURL(content);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}
