// SPDX-License-Identifier: GPL-2.0-or-later
import { Message, msg, parseFields } from "../../model/message.ts";
import { receivedMessages } from "./received_messages.ts";

/** The advice in the page's own texts. The first screen has them as plain strings, to stay small. */
const OWN = [msg`(see [virtx ca status])`];

/** A text of the page, with the fields of the messages in it. Their first letters may be capitalised. */
export function recalled(text: string): Message {
  const commands = new Map<number, Message["commands"][number]>();
  const subjects: Message["subjects"][number][] = [];
  const codes: string[] = [];
  const received = Array.from(receivedMessages(), ([sent, fields]) => new Message(sent, parseFields(fields)));
  for (const message of [...OWN, ...received]) {
    const start = text.indexOf(message.text.slice(1), 1) - 1;
    if (start < 0) continue;
    subjects.push(...message.subjects);
    codes.push(...message.codes);
    for (const command of message.commands) {
      commands.set(start + command.index, { ...command, index: start + command.index });
    }
  }
  const inOrder = [...commands.values()].sort((a, b) => a.index - b.index);
  return new Message(text, { subjects, commands: inOrder, complete: false, codes });
}
