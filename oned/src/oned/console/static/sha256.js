// SHA-256 of a file (FIPS 180-4). Browsers offer theirs only over HTTPS, and only for data that fits in memory.

const BLOCK = 64;
const SLICE = 2 ** 21;

const primes = Array.from({ length: 310 }, (_, index) => index + 2).filter((number, _, all) => all.every((it) => it * it > number || number % it));
const fraction = (number) => (number % 1) * 2 ** 32;
const ROUNDS = Int32Array.from(primes, (it) => fraction(Math.cbrt(it)));
const START = Int32Array.from(primes.slice(0, 8), (it) => fraction(Math.sqrt(it)));

const turn = (word, bits) => (word >>> bits) | (word << (32 - bits));

/** Add the whole blocks of `data` to `state`. */
function compress(state, data) {
  const w = new Int32Array(64);
  for (let at = 0; at + BLOCK <= data.byteLength; at += BLOCK) {
    for (let i = 0; i < 16; i++) w[i] = data.getInt32(at + 4 * i);
    for (let i = 16; i < 64; i++) {
      const x = w[i - 15], y = w[i - 2];
      w[i] = w[i - 16] + (turn(x, 7) ^ turn(x, 18) ^ (x >>> 3)) + w[i - 7] + (turn(y, 17) ^ turn(y, 19) ^ (y >>> 10));
    }
    let a = state[0], b = state[1], c = state[2], d = state[3], e = state[4], f = state[5], g = state[6], h = state[7];
    for (let i = 0; i < 64; i++) {
      const one = (h + (turn(e, 6) ^ turn(e, 11) ^ turn(e, 25)) + ((e & f) ^ (~e & g)) + ROUNDS[i] + w[i]) | 0;
      const two = ((turn(a, 2) ^ turn(a, 13) ^ turn(a, 22)) + ((a & b) ^ (a & c) ^ (b & c))) | 0;
      h = g; g = f; f = e; e = (d + one) | 0; d = c; c = b; b = a; a = (one + two) | 0;
    }
    state[0] += a; state[1] += b; state[2] += c; state[3] += d; state[4] += e; state[5] += f; state[6] += g; state[7] += h;
  }
}

/** Resolves to the checksum in hexadecimal, or to null once `goesOn(bytes so far)` is false. */
export async function sha256(file, goesOn = () => true) {
  const [state, whole] = [START.slice(), file.size - (file.size % BLOCK)];
  for (let at = 0; at < whole; at += SLICE) {
    if (!goesOn(at)) return null;
    compress(state, new DataView(await file.slice(at, Math.min(at + SLICE, whole)).arrayBuffer()));
  }
  const rest = new Uint8Array(await file.slice(whole).arrayBuffer());
  const last = new Uint8Array(rest.length + 9 > BLOCK ? 2 * BLOCK : BLOCK);
  last.set([...rest, 0x80]);
  const padded = new DataView(last.buffer);
  padded.setBigUint64(last.length - 8, BigInt(file.size) * 8n);
  compress(state, padded);
  return [...state].map((word) => (word >>> 0).toString(16).padStart(8, "0")).join("");
}
