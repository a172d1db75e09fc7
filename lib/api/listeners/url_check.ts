// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * URL.canParse for the URLs of requests. Every path is valid, and most requests have the same authority. So
 * the last valid one is remembered, which is much faster than parsing it again.
 */
export class UrlCheck {
  /** A scheme and an authority, with the slash after it. */
  #valid = "http://localhost/";

  isValid(url: string): boolean {
    if (url.startsWith(this.#valid)) return true;
    if (!URL.canParse(url)) return false;
    const beginning = url.slice(0, url.indexOf("/", url.indexOf("//") + 2) + 1);
    if (URL.canParse(beginning)) this.#valid = beginning;
    return true;
  }
}
