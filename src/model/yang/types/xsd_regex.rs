//! Translates XSD regular expressions (the `pattern` statement of RFC 7950, 9.4.5; XML Schema Part
//! 2, appendix F) for the crate `regex`.
//!
//! Only valid expressions are translated. For all others, libyang matches the values, because many
//! published modules contain expressions that are not valid in XML Schema.

use regex::Regex;
use std::fmt::Write;
use std::iter::Peekable;
use std::str::Chars;

/// The characters that can begin a name in XML, as ranges in a class of `regex` (`\i`).
const NAME_START: &str = concat!(
    r"A-Z_a-z:\x{C0}-\x{D6}\x{D8}-\x{F6}\x{F8}-\x{2FF}\x{370}-\x{37D}\x{37F}-\x{1FFF}",
    r"\x{200C}-\x{200D}\x{2070}-\x{218F}\x{2C00}-\x{2FEF}\x{3001}-\x{D7FF}\x{F900}-\x{FDCF}",
    r"\x{FDF0}-\x{FFFD}\x{10000}-\x{EFFFF}"
);
/// The other characters that a name can contain (`\c` is both).
const NAME_REST: &str = r"\-.0-9\x{B7}\x{300}-\x{36F}\x{203F}-\x{2040}";
/// Classes that are subtracted from each other. `regex` accepts fewer.
const SUBTRACTIONS_MAX: usize = 128;
/// The blocks of Unicode in XML Schema, with their first and last characters.
#[rustfmt::skip]
const BLOCKS: &[(&str, u32, u32)] = &[
    ("BasicLatin", 0x0, 0x7F),
    ("Latin-1Supplement", 0x80, 0xFF),
    ("LatinExtended-A", 0x100, 0x17F),
    ("LatinExtended-B", 0x180, 0x24F),
    ("IPAExtensions", 0x250, 0x2AF),
    ("SpacingModifierLetters", 0x2B0, 0x2FF),
    ("CombiningDiacriticalMarks", 0x300, 0x36F),
    ("Greek", 0x370, 0x3FF),
    ("Cyrillic", 0x400, 0x4FF),
    ("Armenian", 0x530, 0x58F),
    ("Hebrew", 0x590, 0x5FF),
    ("Arabic", 0x600, 0x6FF),
    ("Syriac", 0x700, 0x74F),
    ("Thaana", 0x780, 0x7BF),
    ("Devanagari", 0x900, 0x97F),
    ("Bengali", 0x980, 0x9FF),
    ("Gurmukhi", 0xA00, 0xA7F),
    ("Gujarati", 0xA80, 0xAFF),
    ("Oriya", 0xB00, 0xB7F),
    ("Tamil", 0xB80, 0xBFF),
    ("Telugu", 0xC00, 0xC7F),
    ("Kannada", 0xC80, 0xCFF),
    ("Malayalam", 0xD00, 0xD7F),
    ("Sinhala", 0xD80, 0xDFF),
    ("Thai", 0xE00, 0xE7F),
    ("Lao", 0xE80, 0xEFF),
    ("Tibetan", 0xF00, 0xFFF),
    ("Myanmar", 0x1000, 0x109F),
    ("Georgian", 0x10A0, 0x10FF),
    ("HangulJamo", 0x1100, 0x11FF),
    ("Ethiopic", 0x1200, 0x137F),
    ("Cherokee", 0x13A0, 0x13FF),
    ("UnifiedCanadianAboriginalSyllabics", 0x1400, 0x167F),
    ("Ogham", 0x1680, 0x169F),
    ("Runic", 0x16A0, 0x16FF),
    ("Khmer", 0x1780, 0x17FF),
    ("Mongolian", 0x1800, 0x18AF),
    ("LatinExtendedAdditional", 0x1E00, 0x1EFF),
    ("GreekExtended", 0x1F00, 0x1FFF),
    ("GeneralPunctuation", 0x2000, 0x206F),
    ("SuperscriptsandSubscripts", 0x2070, 0x209F),
    ("CurrencySymbols", 0x20A0, 0x20CF),
    ("CombiningMarksforSymbols", 0x20D0, 0x20FF),
    ("LetterlikeSymbols", 0x2100, 0x214F),
    ("NumberForms", 0x2150, 0x218F),
    ("Arrows", 0x2190, 0x21FF),
    ("MathematicalOperators", 0x2200, 0x22FF),
    ("MiscellaneousTechnical", 0x2300, 0x23FF),
    ("ControlPictures", 0x2400, 0x243F),
    ("OpticalCharacterRecognition", 0x2440, 0x245F),
    ("EnclosedAlphanumerics", 0x2460, 0x24FF),
    ("BoxDrawing", 0x2500, 0x257F),
    ("BlockElements", 0x2580, 0x259F),
    ("GeometricShapes", 0x25A0, 0x25FF),
    ("MiscellaneousSymbols", 0x2600, 0x26FF),
    ("Dingbats", 0x2700, 0x27BF),
    ("BraillePatterns", 0x2800, 0x28FF),
    ("CJKRadicalsSupplement", 0x2E80, 0x2EFF),
    ("KangxiRadicals", 0x2F00, 0x2FDF),
    ("IdeographicDescriptionCharacters", 0x2FF0, 0x2FFF),
    ("CJKSymbolsandPunctuation", 0x3000, 0x303F),
    ("Hiragana", 0x3040, 0x309F),
    ("Katakana", 0x30A0, 0x30FF),
    ("Bopomofo", 0x3100, 0x312F),
    ("HangulCompatibilityJamo", 0x3130, 0x318F),
    ("Kanbun", 0x3190, 0x319F),
    ("BopomofoExtended", 0x31A0, 0x31BF),
    ("EnclosedCJKLettersandMonths", 0x3200, 0x32FF),
    ("CJKCompatibility", 0x3300, 0x33FF),
    ("CJKUnifiedIdeographsExtensionA", 0x3400, 0x4DB5),
    ("CJKUnifiedIdeographs", 0x4E00, 0x9FFF),
    ("YiSyllables", 0xA000, 0xA48F),
    ("YiRadicals", 0xA490, 0xA4CF),
    ("HangulSyllables", 0xAC00, 0xD7A3),
    ("PrivateUse", 0xE000, 0xF8FF),
    ("CJKCompatibilityIdeographs", 0xF900, 0xFAFF),
    ("AlphabeticPresentationForms", 0xFB00, 0xFB4F),
    ("ArabicPresentationForms-A", 0xFB50, 0xFDFF),
    ("CombiningHalfMarks", 0xFE20, 0xFE2F),
    ("CJKCompatibilityForms", 0xFE30, 0xFE4F),
    ("SmallFormVariants", 0xFE50, 0xFE6F),
    ("ArabicPresentationForms-B", 0xFE70, 0xFEFE),
    ("HalfwidthandFullwidthForms", 0xFF00, 0xFFEF),
    ("Specials", 0xFFF0, 0xFFFD),
];

/// Returns an anchored `Regex` that accepts the same texts. Returns `None` if this is not certain
/// or if the expression is too large.
pub(crate) fn translate(source: &str) -> Option<Regex> {
    Regex::new(&translate_atoms(source, &mut |atom| atom)?).ok()
}

/// Returns the translation as a text. Each part that matches one character passes through `atom`.
pub(in crate::yang) fn translate_atoms(
    source: &str,
    atom: &mut dyn FnMut(String) -> String,
) -> Option<String> {
    let mut translator =
        Translator { rest: source.chars().peekable(), out: String::new(), subtractions: 0 };
    translator.expression(atom)?;
    Some(format!(r"\A(?:{})\z", translator.out))
}

struct Translator<'a> {
    rest: Peekable<Chars<'a>>,
    out: String,
    /// The subtractions that are open. Each is a level of recursion.
    subtractions: usize,
}

impl Translator<'_> {
    /// Translates the whole expression. Counts the open groups instead of using recursion.
    fn expression(&mut self, atom: &mut dyn FnMut(String) -> String) -> Option<()> {
        let mut depth = 0_usize;
        // True if a quantifier may follow.
        let mut quantifiable = false;
        while let Some(character) = self.rest.next() {
            let start = self.out.len();
            match character {
                '(' => {
                    depth += 1;
                    self.out.push_str("(?:");
                    quantifiable = false;
                }
                ')' => {
                    depth = depth.checked_sub(1)?;
                    self.out.push(')');
                    quantifiable = true;
                }
                '|' => {
                    self.out.push('|');
                    quantifiable = false;
                }
                '?' | '*' | '+' | '{' if quantifiable => {
                    self.quantifier(character)?;
                    quantifiable = false;
                }
                '?' | '*' | '+' | '{' | '}' | ']' => return None,
                '.' => {
                    self.out.push_str(r"[^\n\r]");
                    quantifiable = true;
                }
                '[' => {
                    self.class()?;
                    quantifiable = true;
                }
                '\\' => {
                    let escaped = self.escape()?;
                    self.item(&escaped);
                    quantifiable = true;
                }
                _ => {
                    self.literal(character);
                    quantifiable = true;
                }
            }
            if quantifiable && character != ')' {
                let written = self.out.split_off(start);
                self.out.push_str(&atom(written));
            }
        }
        (depth == 0).then_some(())
    }

    /// Translates the rest of the quantifier `?`, `*`, `+`, `{n}`, `{n,}` or `{n,m}` after its
    /// first character.
    fn quantifier(&mut self, first: char) -> Option<()> {
        self.out.push(first);
        if first != '{' {
            return Some(());
        }
        let mut text = String::new();
        loop {
            match self.rest.next()? {
                '}' => break,
                character => text.push(character),
            }
        }
        let (least, most) = text.split_once(',').unwrap_or((&text, "0"));
        let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if least.is_empty() || !is_number(least) || !is_number(most) {
            return None;
        }
        self.out.push_str(&text);
        self.out.push('}');
        Some(())
    }

    /// Translates the rest of a character class after `[`, with the classes that are subtracted.
    fn class(&mut self) -> Option<()> {
        // The outer brackets separate the negation from a subtraction: `[^a-[b]]` is `[[^a]--[b]]`.
        self.out.push_str("[[");
        if self.rest.next_if_eq(&'^').is_some() {
            self.out.push('^');
        }
        self.class_items()?;
        self.out.push(']');
        Some(())
    }

    fn class_items(&mut self) -> Option<()> {
        let mut is_empty = true;
        loop {
            let item = match self.rest.next()? {
                ']' if is_empty => return None,
                ']' => break,
                '[' => return None,
                '-' if !is_empty && self.rest.next_if_eq(&'[').is_some() => {
                    return self.subtrahend();
                }
                '\\' => self.escape()?,
                // A literal `-` can only be the first or last character. Any other `-` belongs to a
                // range and is read together with it.
                '-' if is_empty || self.rest.peek() == Some(&']') => Escaped::Character('-'),
                '-' => return None,
                character => Escaped::Character(character),
            };
            is_empty = false;
            let Escaped::Character(from) = item else {
                self.item(&item);
                continue;
            };
            self.literal(from);
            if self.rest.peek() == Some(&'-') {
                self.rest.next();
                if self.rest.next_if_eq(&'[').is_some() {
                    return self.subtrahend();
                }
                self.range_end(from)?;
            }
        }
        self.out.push(']');
        Some(())
    }

    /// Translates a subtracted class, whose `[` has been read. It is the last part of the class around
    /// it.
    fn subtrahend(&mut self) -> Option<()> {
        if self.subtractions >= SUBTRACTIONS_MAX {
            return None;
        }

        self.out.push_str("]--");
        self.subtractions += 1;
        self.class()?;
        self.subtractions -= 1;
        (self.rest.next()? == ']').then_some(())
    }

    /// Translates the text after the first character of a class item and a `-`. This is the end of a
    /// range or the end of the class.
    fn range_end(&mut self, from: char) -> Option<()> {
        let to = match self.rest.peek()? {
            ']' => {
                self.literal('-');
                return Some(());
            }
            '[' | '-' => return None,
            '\\' => {
                self.rest.next();
                match self.escape()? {
                    Escaped::Character(to) => to,
                    Escaped::Class(_) => return None,
                }
            }
            _ => self.rest.next()?,
        };
        if to < from {
            return None;
        }
        self.out.push('-');
        self.literal(to);
        Some(())
    }

    /// Returns the meaning of an escape after its backslash.
    fn escape(&mut self) -> Option<Escaped> {
        Some(match self.rest.next()? {
            'n' => Escaped::Character('\n'),
            'r' => Escaped::Character('\r'),
            't' => Escaped::Character('\t'),
            character @ ('\\' | '|' | '.' | '?' | '*' | '+' | '(' | ')' | '{' | '}' | '-' | '['
            | ']' | '^' | '$' | '/') => Escaped::Character(character),
            'd' => Escaped::Class(r"\p{Nd}".to_owned()),
            'D' => Escaped::Class(r"\P{Nd}".to_owned()),
            's' => Escaped::Class(r"[ \t\n\r]".to_owned()),
            'S' => Escaped::Class(r"[^ \t\n\r]".to_owned()),
            'w' => Escaped::Class(r"[^\p{P}\p{Z}\p{C}]".to_owned()),
            'W' => Escaped::Class(r"[\p{P}\p{Z}\p{C}]".to_owned()),
            'i' => Escaped::Class(format!("[{NAME_START}]")),
            'I' => Escaped::Class(format!("[^{NAME_START}]")),
            'c' => Escaped::Class(format!("[{NAME_START}{NAME_REST}]")),
            'C' => Escaped::Class(format!("[^{NAME_START}{NAME_REST}]")),
            'p' => self.property("")?,
            'P' => self.property("^")?,
            _ => return None,
        })
    }

    /// Translates a property such as `{L}` after `\p` or, with `negation`, after `\P`.
    fn property(&mut self, negation: &str) -> Option<Escaped> {
        let mut name = String::new();
        if self.rest.next()? != '{' {
            return None;
        }
        loop {
            match self.rest.next()? {
                '}' => break,
                character => name.push(character),
            }
        }
        if is_category(&name) {
            return Some(Escaped::Class(format!("[{negation}\\p{{{name}}}]")));
        }
        let wanted = name.strip_prefix("Is")?;
        let (_, first, last) = BLOCKS.iter().find(|(block, ..)| *block == wanted)?;
        Some(Escaped::Class(format!("[{negation}\\x{{{first:X}}}-\\x{{{last:X}}}]")))
    }

    fn item(&mut self, item: &Escaped) {
        match item {
            Escaped::Character(character) => self.literal(*character),
            Escaped::Class(class) => self.out.push_str(class),
        }
    }

    /// Writes exactly this character, inside or outside a class.
    fn literal(&mut self, character: char) {
        if character.is_ascii_alphanumeric() {
            self.out.push(character);
        } else {
            // Writing to a `String` cannot fail.
            let written = write!(self.out, "\\x{{{:X}}}", u32::from(character));
            debug_assert!(written.is_ok());
        }
    }
}

/// The meaning of an escape.
enum Escaped {
    Character(char),
    /// A class in the syntax of `regex`.
    Class(String),
}

/// Returns whether the name is a general category of Unicode in XML Schema.
fn is_category(name: &str) -> bool {
    const CATEGORIES: [(char, &str); 7] = [
        ('L', "ultmo"),
        ('M', "nce"),
        ('N', "dlo"),
        ('P', "cdseifo"),
        ('Z', "slp"),
        ('S', "mcko"),
        ('C', "cfon"),
    ];
    let mut characters = name.chars();
    let (first, second) = (characters.next(), characters.next());
    characters.next().is_none()
        && CATEGORIES.iter().any(|(major, minors)| {
            first == Some(*major) && second.is_none_or(|minor| minors.contains(minor))
        })
}

#[cfg(test)]
mod tests {
    use super::translate;

    #[track_caller]
    fn check(pattern: &str, accepted: &[&str], refused: &[&str]) {
        let regex = translate(pattern).unwrap_or_else(|| panic!("{pattern} does not translate"));
        for text in accepted {
            assert!(regex.is_match(text), "{pattern} must accept {text:?}");
        }
        for text in refused {
            assert!(!regex.is_match(text), "{pattern} must refuse {text:?}");
        }
    }

    #[test]
    fn translated_patterns_accept_the_same_texts() {
        check("a|b", &["a", "b"], &["", "ab", "a\n", "\na"]);
        check("", &[""], &["a"]);
        check("(a|)b{2,3}", &["abb", "bbb"], &["ab", "bbbb"]);
        check("x{2}y{0,}", &["xx", "xxyyy"], &["x"]);
        check("[a-c-]", &["b", "-"], &["d"]);
        check("[-a]", &["-", "a"], &["b"]);
        check("[^^]", &["a"], &["^"]);
        check("[a&&b~~c]", &["&", "~", "a", "b"], &["x"]);
        check(r"[\-\]\[]+", &["-[]"], &["a"]);
        check("^$", &["^$"], &[""]);
        check(r"\d+", &["12", "\u{663}"], &["a"]);
        check(r"[\d\s]", &["1", " "], &["\u{a0}", "x"]);
        check(r"\p{L}\p{Lu}", &["aB", "éÉ"], &["ab", "1B"]);
        check(r"\P{L}", &["1"], &["a"]);
        check(r"[\P{L}]", &["1"], &["a"]);
        check(r"\p{IsBasicLatin}*", &["az ~", ""], &["é"]);
        check(r"[\p{IsBasicLatin}\p{IsLatin-1Supplement}]", &["a", "é"], &["€"]);
        check(".", &["a", "é"], &["\n", "\r", "ab"]);
        check(r"a\.b", &["a.b"], &["axb"]);
        check("[+-/]", &["+", ",", "-", ".", "/"], &["0"]);
        check("#x", &["#x"], &["x"]);
        check("<a b>", &["<a b>"], &["ab"]);
        check("[a-z-[aeiou]]+", &["bcd"], &["a", "b]", "-"]);
        check("[^a-z-[0-9]]", &["A", "-"], &["a", "5"]);
        check("[a-z-[b-y-[m]]]", &["a", "m", "z"], &["b", "x"]);
        check(r"[\w-[x]]+", &["a+b"], &["x", "a_b", "a b"]);
        check(r"\W", &["_", " "], &["a"]);
        check(r"[\i-[:]][\c-[:]]*", &["a1-b.c", "_é"], &["1a", "a:b", ""]);
        check(r"\p{IsCyrillic}\p{IsGreek}\P{IsHebrew}", &["жαa"], &["aαa", "жαא"]);
        check(r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}", &["00:1A:2b:3c:4d:5e"], &["00:1A"]);
    }

    #[test]
    fn patterns_with_an_uncertain_meaning_are_not_translated() {
        for pattern in [
            r"\b",
            r"\1",
            r"\u0041",
            "a*?",
            "a++",
            "a{2}{3}",
            "a{,3}",
            "a{}",
            "a{x}",
            "a{2",
            "(a",
            "a)",
            "[a",
            "[]",
            "[^]",
            "*a",
            "a|*",
            "(?:a)",
            "(*x)",
            "a}",
            "]",
            r"\p{Latin}",
            r"\p{IsKlingon}",
            "[a-[b]c]",
            "[a-[]]",
            r"\p{}",
            r"\pL",
            r"a\",
            "[z-a]",
            r"[a-\d]",
            "[a--z]",
            "((((a{1000}){1000}){1000}){1000}){1000}",
        ] {
            assert!(translate(pattern).is_none(), "{pattern}");
        }
    }

    #[test]
    fn deep_subtractions_are_refused_without_much_stack() {
        let nested = |depth| format!("{}[b]{}", "[a-".repeat(depth), "]".repeat(depth));
        check(&nested(20), &[], &["b"]);

        let thread = std::thread::Builder::new().stack_size(256 << 10);
        let deep = thread.spawn(move || translate(&nested(21_000)).is_none()).unwrap();
        assert!(deep.join().unwrap());
    }
}
