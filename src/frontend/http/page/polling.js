// Repeats a read while its result is shown.

const PAUSE_MS = 2000;

/** A costly read gets a longer pause, so that it takes at most this part of the time. */
const BUSY_SHARE_MAX = 0.1;

/**
 * Calls `refresh` again and again, until `isWanted` is false. A failure does not end that.
 * @param {() => boolean} isWanted
 * @param {() => Promise<unknown>} refresh
 * @param {(error?: unknown) => void} report Gets the failure, or nothing after a success.
 */
export async function poll(isWanted, refresh, report = () => {}) {
  let pause = PAUSE_MS;
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, pause));
    if (!isWanted()) return;
    if (document.hidden) continue;

    const began = performance.now();
    await refresh().then(() => report(), report);
    pause = Math.min(Math.max(PAUSE_MS, (performance.now() - began) / BUSY_SHARE_MAX), 15 * PAUSE_MS);
  }
}
