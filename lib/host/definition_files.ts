// SPDX-License-Identifier: GPL-2.0-or-later
/** A directory that changes twice within a tick of the file system's clock keeps its time. */
const TICK_MS = 2_000;

/**
 * The directory in which libvirt stores definitions. It saves each change by a rename, also those that cause
 * no event. So one stat(2) tells that no definition has changed.
 */
export class DefinitionFiles {
  constructor(private readonly directory: string) {}

  /** A text that changes with any definition. Undefined if that cannot be relied on now. */
  async stamp(): Promise<string | undefined> {
    const info = await Deno.stat(this.directory).catch(() => undefined);
    const changedAt = info?.ctime?.getTime();
    if (changedAt === undefined || Math.abs(Date.now() - changedAt) < TICK_MS) return undefined;
    return `${info?.ino} ${changedAt}`;
  }

  /** Whether it has this many definitions, and at least one. If not, libvirt may keep them elsewhere. */
  async hasAtLeast(count: number): Promise<boolean> {
    const files = await Array.fromAsync(Deno.readDir(this.directory)).catch(() => []);
    return files.filter(({ name }) => name.endsWith(".xml")).length >= Math.max(1, count);
  }
}
