// Merges both streams of several tasks by their times, and searches the lines.

/** Number of lines that are read from the end of each stream at first. */
const EARLIER_LINES = 500;
/** Maximum number of lines that are kept for the search. */
const MAX_LINES = 5000;
/** Length from which an unfinished line is shown anyway. */
const MAX_LINE_CHARACTERS = 65536;
/** Maximum number of pages of one task in one round. */
const MAX_PAGES = 8;

/** @typedef {{name: string, address: string}} Source A task. Its name precedes its lines. */
/** @typedef {{micros: number, name: string, text: string}} Line */
/** @typedef {{stream: string, micros: number | null, data: string}} Piece */

/** Reads one task's output from where it has stopped. */
class Reader {
  #start = `lines=${EARLIER_LINES}`;
  /** @type {Map<string, {decoder: TextDecoder, line: Line}>} The unfinished line of each stream. */
  #streams = new Map();

  /**
   * Returns the new lines. An unfinished one counts once nothing has followed it for a round.
   * @param {Source} source
   * @param {(url: string) => Promise<{pieces: Piece[], next: string, has_more: boolean}>} ask
   */
  async read({ name, address }, ask) {
    /** @type {Line[]} */
    const lines = [];
    let isQuiet = true;
    for (let count = 0, hasMore = true; hasMore && count < MAX_PAGES; count += 1) {
      const page = await ask(`${address}&${this.#start}`);
      this.#start = `cursor=${page.next}`;
      hasMore = page.has_more;
      isQuiet &&= page.pieces.length === 0;
      for (const piece of page.pieces) this.#split(piece, name, lines);
    }
    for (const { line } of this.#streams.values()) {
      if (!line.text || !(isQuiet || line.text.length > MAX_LINE_CHARACTERS)) continue;
      lines.push({ ...line });
      line.text = "";
    }
    return lines;
  }

  /**
   * Appends the lines that a piece completes.
   * @param {Piece} piece
   * @param {string} name
   * @param {Line[]} lines
   */
  #split({ stream, micros, data }, name, lines) {
    const own = this.#streams.get(stream) ?? { decoder: new TextDecoder(), line: { micros: 0, name, text: "" } };
    this.#streams.set(stream, own);
    const bytes = Uint8Array.from(atob(data), (character) => character.charCodeAt(0));
    for (const [index, text] of own.decoder.decode(bytes, { stream: true }).split("\n").entries()) {
      if (index > 0) {
        lines.push(own.line);
        own.line = { micros: 0, name, text: "" };
      }
      if (!own.line.text) own.line.micros = micros ?? 0;
      own.line.text += text;
    }
  }
}

/** The lines of several tasks in a terminal. */
export class MergedLog {
  /** @type {Map<string, Reader>} By their addresses. */
  #readers = new Map();
  /** @type {Line[]} */
  #lines = [];
  #search = "";
  #terminal;

  /** @param {Pick<import("./ansi.js").Terminal, "write" | "clear">} terminal */
  constructor(terminal) {
    this.#terminal = terminal;
  }

  /**
   * Appends what the tasks have written since the last call. Returns false if none can be read.
   * @param {Source[]} sources
   * @param {Parameters<Reader["read"]>[1]} ask
   */
  async read(sources, ask) {
    this.#readers = new Map(sources.map(({ address }) => [address, this.#readers.get(address) ?? new Reader()]));
    const results = await Promise.allSettled(sources.map((source) => this.#readers.get(source.address)?.read(source, ask)));
    const lines = results.flatMap((result) => (result.status === "fulfilled" && result.value) || []);
    const newest = lines.sort((a, b) => a.micros - b.micros).slice(-MAX_LINES);
    this.#lines = [...this.#lines, ...newest].slice(-MAX_LINES);
    this.#write(newest);
    return results.some((result) => result.status === "fulfilled");
  }

  /**
   * Shows only the lines with a text.
   * @param {string} text
   */
  search(text) {
    this.#search = text.toLowerCase();
    this.#terminal.clear();
    this.#write(this.#lines);
  }

  /** @param {Line[]} lines */
  #write(lines) {
    const found = lines.filter(({ name, text }) => `${name} ${text}`.toLowerCase().includes(this.#search));
    const time = (/** @type {number} */ micros) => (micros ? new Date(micros / 1000).toTimeString().slice(0, 8) : "");
    const shown = found.map(({ micros, name, text }) => `\x1b[2m${`${time(micros)} ${name}`.trim()}\x1b[22m ${text}\n`);
    this.#terminal.write(shown.join(""));
  }
}
