//! Turns the names of YANG into identifiers that are valid in each language.

/// The keywords of C and C++, and the lowercase macros of usual headers and compilers.
pub(super) const C_WORDS: &str = "alignas alignof and and_eq asm auto bitand bitor bool break case \
    catch char class compl complex concept const constexpr continue decltype default delete do double \
    else enum errno explicit export extern false float for friend goto i386 if inline int linux long \
    mips mutable namespace new noexcept noreturn not not_eq nullptr operator or or_eq private protected \
    public register requires restrict return short signed size_t sizeof static static_assert stderr \
    stdin stdout struct switch template this thread_local throw true try typedef typeid typename typeof \
    union unix unsigned using virtual void volatile while xor xor_eq";
/// The keywords of Python, and the names that the body of a generated class uses.
pub(super) const PYTHON_WORDS: &str = "and as assert async await bool break class continue def del \
    elif else except field finally for from from_json global if import in int is json_shape lambda \
    list mro nonlocal not or pass raise return self str to_json try typed while with yield";
pub(super) const RUST_WORDS: &str = "abstract as async await become box break const continue crate do \
    dyn else enum extern false final fn for gen if impl in let loop macro match mod move mut override \
    priv pub ref return self static struct super trait true try type typeof unsafe unsized use virtual \
    where while yield";
/// The names that would hide a part of a project, or a module that its libraries import.
const MODULE_WORDS: &str = "abc alloc array client code collections copy core dataclasses decimal \
    email enum errno features functools http io itertools json limits logging main math numbers os \
    platform poll pytest queue quorate random re select signal socket std string sys syslog test \
    threading time token types typing";

/// Lowercase words of letters and digits. The first one begins with a letter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name(Vec<String>);

impl Name {
    /// Splits any text into words, also where its case changes.
    pub(super) fn from_text(text: &str) -> Self {
        let mut spaced = String::new();
        let mut previous = ' ';
        for (character, next) in text.chars().zip(text.chars().skip(1).chain([' '])) {
            match character {
                '-' if previous == ' ' && next.is_ascii_digit() => spaced.push_str(" minus "),
                '.' if previous.is_ascii_digit() && next.is_ascii_digit() => {
                    spaced.push_str(" dot ")
                }
                '+' => spaced.push_str(" plus "),
                '*' => spaced.push_str(" star "),
                '<' => spaced.push_str(" less "),
                '>' => spaced.push_str(" greater "),
                '=' => spaced.push_str(" equal "),
                '!' => spaced.push_str(" not "),
                'A'..='Z' if previous.is_ascii_lowercase() => spaced.extend([' ', character]),
                _ if character.is_ascii_alphanumeric() => spaced.push(character),
                _ => spaced.push(' '),
            }
            previous = character;
        }

        if !spaced.trim_start().starts_with(char::is_alphabetic) {
            spaced.insert_str(0, "value ");
        }
        Self(spaced.to_lowercase().split_whitespace().map(str::to_owned).collect())
    }

    /// Returns this name with one more word.
    pub(super) fn and(&self, word: &str) -> Self {
        Self(self.0.iter().cloned().chain([word.to_owned()]).collect())
    }

    /// Returns this name, followed by the words of another one.
    pub(super) fn join(&self, other: &Self) -> Self {
        Self(self.0.iter().chain(&other.0).cloned().collect())
    }

    /// Returns whether it is one of these words, however it is split.
    pub(super) fn is_among(&self, words: &str) -> bool {
        let joined = self.0.concat();
        words.split(' ').any(|word| word == joined)
    }

    pub(super) fn snake(&self) -> String {
        self.0.join("_")
    }

    /// Returns the same, with an underscore behind each of these reserved words.
    pub(super) fn member(&self, reserved: &str) -> String {
        let name = self.snake();
        if reserved.split(' ').any(|word| word == name) { name + "_" } else { name }
    }

    pub(super) fn upper(&self) -> String {
        self.snake().to_uppercase()
    }

    /// Returns the constant for a place in Python. A class has no underscore at its end.
    pub(super) fn constant(&self) -> String {
        let name = self.upper();
        let could_be_class = name.chars().filter(char::is_ascii_alphabetic).count() == 1;
        if could_be_class { name + "_" } else { name }
    }

    pub(super) fn camel(&self) -> String {
        let capitalized = |word: &String| {
            let (first, rest) = word.split_at(1);
            first.to_uppercase() + rest
        };
        self.0.iter().map(capitalized).collect()
    }
}

/// Returns the name of the generated module, which is also the prefix of identifiers in C.
pub(super) fn module_name(text: &str) -> String {
    let name = Name::from_text(text);
    let all = [C_WORDS, PYTHON_WORDS, RUST_WORDS, MODULE_WORDS];
    let is_reserved = all.iter().any(|words| name.member(words) != name.snake());
    if is_reserved { name.and("model").snake() } else { name.snake() }
}

#[cfg(test)]
mod tests {
    use super::{Name, module_name};

    #[test]
    fn any_texts_become_identifiers() {
        let texts = ["max-rpm", "maxRpm", "max_rpm-2", "2.5G", "25G", "-1", "<=", "é"];
        let names = texts.map(|text| Name::from_text(text).camel());
        let expected = "MaxRpm MaxRpm MaxRpm2 Value2Dot5g Value25g Minus1 LessEqual Value";
        assert_eq!(names.join(" "), expected);
    }

    #[test]
    fn a_module_hides_nothing() {
        assert_eq!(
            ["o-ran-fm", "box", "time"].map(module_name),
            ["o_ran_fm", "box_model", "time_model"]
        );
    }
}
