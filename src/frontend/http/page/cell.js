/** The keys of values that are too large for the storage. The browser then asks before a reload. */
const unsaved = /** @type {Set<string>} */ (new Set());
addEventListener("beforeunload", (event) => unsaved.size > 0 && event.preventDefault());

/**
 * A value that views can watch.
 * @template T
 */
export class Cell extends EventTarget {
  /** @param {T} value */
  constructor(value) {
    super();
    this.value = value;
  }

  /** @param {T} value */
  set(value) {
    if (JSON.stringify(value) === JSON.stringify(this.value)) return;
    this.value = value;
    this.dispatchEvent(new Event("change"));
  }

  /**
   * Calls the listener now and after each change, until the signal aborts.
   * @param {AbortSignal} signal
   * @param {(value: T) => unknown} listener
   */
  watch(signal, listener) {
    this.addEventListener("change", () => listener(this.value), { signal });
    listener(this.value);
  }

  /**
   * Calls the listener after each change, until the element has left the page.
   * @param {Element} element
   * @param {() => unknown} listener
   */
  watchWhileShown(element, listener) {
    const follow = () => (element.isConnected ? listener() : this.removeEventListener("change", follow));
    this.addEventListener("change", follow);
  }

  /**
   * Keeps the value in the storage of the browser tab, so that it survives a reload.
   * @param {AbortSignal} signal
   * @param {string} key
   * @param {T} initial
   */
  persist(signal, key, initial) {
    this.set(JSON.parse(sessionStorage.getItem(key) ?? "null") ?? initial);
    this.watch(signal, (value) => {
      try {
        sessionStorage.setItem(key, JSON.stringify(value));
        unsaved.delete(key);
      } catch {
        sessionStorage.removeItem(key);
        unsaved.add(key);
      }
    });
  }
}
