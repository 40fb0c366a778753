// Shows the output of programs in a `pre` element, with its colours. Output only ever becomes text nodes.

/** Maximum number of characters that are kept. */
const MAX_CHARACTERS = 200000;
/** Maximum number of pieces of text that are kept. */
const MAX_PIECES = 20000;
/** Maximum length of an escape sequence that may be completed by later output. */
const MAX_PENDING = 256;
/* oxlint-disable no-control-regex */
/** Control sequences, operating system commands, other escape sequences, and control characters. */
const CONTROL = /\x1b\[([0-?]*)[ -/]*([@-~])|\x1b\][^\x07\x1b\n]*(?:\x07|\x1b\\)|\x1b[ -/]*[0-~]|[\0-\x08\x0b-\x1f\x7f]/g;
/** The beginning of an escape sequence at the end of a text. */
const UNFINISHED = /\x1b(?:\[[0-?]*[ -/]*|\][^\x07\x1b\n]*\x1b?|[ -/]*)$/;

/**
 * Returns one of the 256 colours of xterm. The style sheet has the first 16, for light and dark.
 * @param {number} index
 */
function colour(index) {
  if (index < 16) return `var(--ansi-${index % 8})`;
  if (index >= 232) return `rgb(${Array(3).fill(8 + 10 * (index - 232))})`;
  const level = (/** @type {number} */ unit) => [0, 95, 135, 175, 215, 255][Math.floor((index - 16) / unit) % 6];
  return `rgb(${[36, 6, 1].map(level)})`;
}

/** An element that output is appended to. */
export class Terminal {
  /** @type {Record<string, string>} The CSS properties of the next text. */
  #style = {};
  #pending = "";
  #characters = 0;
  /** Whether the next text replaces the last line, as that of a progress bar does. */
  #isAtLineStart = false;
  #element;

  /** @param {HTMLElement} element */
  constructor(element) {
    this.#element = element;
  }

  /** Removes all output. */
  clear() {
    this.#element.replaceChildren();
    this.#style = {};
    this.#pending = "";
    this.#characters = 0;
    this.#isAtLineStart = false;
  }

  /**
   * Appends output, and follows it if the end was visible.
   * @param {string} output
   */
  write(output) {
    const element = this.#element;
    const isAtEnd = element.scrollTop + element.clientHeight >= element.scrollHeight - 8;
    let text = this.#pending + output;
    this.#pending = UNFINISHED.exec(text.slice(-MAX_PENDING))?.[0] ?? "";
    text = text.slice(0, text.length - this.#pending.length);
    let position = 0;
    for (const match of text.matchAll(CONTROL)) {
      this.#append(text.slice(position, match.index));
      position = match.index + match[0].length;
      if (match[0] === "\r") this.#isAtLineStart = true;
      if (match[2] === "m") this.#select(match[1]);
    }
    this.#append(text.slice(position));
    let pieces = element.childNodes.length;
    while (pieces > 1 && (pieces > MAX_PIECES || this.#characters > 2 * MAX_CHARACTERS)) {
      this.#characters -= element.firstChild?.textContent?.length ?? 0;
      element.firstChild?.remove();
      pieces -= 1;
    }
    if (isAtEnd) element.scrollTop = element.scrollHeight;
  }

  /** @param {string} text */
  #append(text) {
    if (!text) return;
    if (this.#isAtLineStart && !text.startsWith("\n")) this.#removeLine();
    this.#isAtLineStart = false;
    const piece = document.createElement("span");
    Object.assign(piece.style, this.#style);
    piece.textContent = text.slice(-MAX_CHARACTERS);
    this.#characters += Math.min(text.length, MAX_CHARACTERS);
    this.#element.append(piece);
  }

  #removeLine() {
    for (let last = this.#element.lastChild; last; last = this.#element.lastChild) {
      const text = last.textContent ?? "";
      const kept = text.lastIndexOf("\n") + 1;
      this.#characters -= text.length - kept;
      if (kept > 0) {
        last.textContent = text.slice(0, kept);
        return;
      }
      last.remove();
    }
  }

  /**
   * Applies the parameters of Select Graphic Rendition.
   * @param {string} parameters
   */
  #select(parameters) {
    const codes = parameters.split(/[;:]/).map(Number);
    const extended = () => {
      if (codes.shift() === 5) return colour(codes.shift() ?? 0);
      return `rgb(${codes.splice(0, 3)})`;
    };
    for (let code = codes.shift(); code !== undefined; code = codes.shift()) {
      const style = this.#style;
      if (code === 0) this.#style = {};
      else if (code === 1) style.fontWeight = "bold";
      else if (code === 2) style.opacity = "0.65";
      else if (code === 3 || code === 23) style.fontStyle = code === 3 ? "italic" : "";
      else if (code === 4 || code === 24) style.textDecoration = code === 4 ? "underline" : "";
      else if (code === 22) Object.assign(style, { fontWeight: "", opacity: "" });
      else if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) style.color = colour(code % 10);
      else if ((code >= 40 && code <= 47) || (code >= 100 && code <= 107)) style.background = tint(colour(code % 10));
      else if (code === 38 || code === 39) style.color = code === 38 ? extended() : "";
      else if (code === 48 || code === 49) style.background = code === 48 ? tint(extended()) : "";
    }
  }
}

/**
 * Returns a background on which text stays readable, whether the page is light or dark.
 * @param {string} background
 */
function tint(background) {
  return `color-mix(in srgb, ${background} 30%, transparent)`;
}
