using System.Globalization;
using System.Text;

namespace LogCluster.Rules.Patterns;

/// <summary>A character class: the code points that a literal, <c>.</c>, <c>\d</c> or <c>[a-z]</c> matches.</summary>
/// <param name="Steps">The cost of one call of <paramref name="Contains"/>, which counts against the step limit.</param>
internal sealed record CharacterSet(Func<int, bool> Contains, int Steps = 1)
{
    /// <summary>The short names of Unicode's categories, in the order of <see cref="UnicodeCategory"/>.</summary>
    private static readonly string[] CategoryNames =
        "Lu Ll Lt Lm Lo Mn Mc Me Nd Nl No Zs Zl Zp Cc Cf Cs Co Pc Pd Ps Pe Pi Pf Po Sm Sc Sk So".Split(' ');

    public static CharacterSet Any { get; } = new(_ => true);

    public static CharacterSet AnyButNewline { get; } = new(character => character != '\n');

    public static CharacterSet Digit { get; } = Ranges("09");

    public static CharacterSet Space { get; } = Union([.. " \t\n\f\r".Select(character => Of(character))]);

    public static CharacterSet Word { get; } = new(IsWordCharacter, Steps: 2);

    public static bool IsWordCharacter(int character) =>
        character is (>= 'a' and <= 'z') or (>= 'A' and <= 'Z') or (>= '0' and <= '9') or '_';

    public static CharacterSet Of(int character) => Range(character, character);

    public static CharacterSet Range(int first, int last) => new(character => character >= first && character <= last);

    public static CharacterSet Union(CharacterSet[] sets)
    {
        return new CharacterSet(IsInAny, sets.Sum(set => set.Steps));

        bool IsInAny(int character)
        {
            foreach (var set in sets)
            {
                if (set.Contains(character))
                    return true;
            }

            return false;
        }
    }

    /// <summary>The class <c>[:name:]</c>; null for an unknown name.</summary>
    public static CharacterSet? Posix(string name) =>
        name switch
        {
            "alnum" => Ranges("09AZaz"),
            "alpha" => Ranges("AZaz"),
            "ascii" => Ranges("\0\x7f"),
            "blank" => Ranges("\t\t  "),
            "cntrl" => Ranges("\0\x1f\x7f\x7f"),
            "digit" => Digit,
            "graph" => Ranges("!~"),
            "lower" => Ranges("az"),
            "print" => Ranges(" ~"),
            "punct" => Ranges("!/:@[`{~"),
            "space" => Ranges("\t\r  "),
            "upper" => Ranges("AZ"),
            "word" => Word,
            "xdigit" => Ranges("09AFaf"),
            _ => null,
        };

    /// <summary>The class <c>\p{name}</c> for a Unicode general category such as Lu or L; null for an unknown name.</summary>
    public static CharacterSet? Unicode(string name)
    {
        if (name == "Any")
            return Any;
        var categories = CategoryNames.Select((category, index) => category == name || category[..1] == name ? 1 << index : 0).Sum();
        return categories == 0
            ? null
            : new CharacterSet(character => (categories & (1 << (int)CharUnicodeInfo.GetUnicodeCategory(character))) != 0, Steps: 2);
    }

    public CharacterSet Negated() => new(character => !Contains(character), Steps + 1);

    public CharacterSet IgnoringCase() =>
        new(
            character =>
                Contains(character)
                || Contains(Rune.ToLowerInvariant(new Rune(character)).Value)
                || Contains(Rune.ToUpperInvariant(new Rune(character)).Value),
            3 * (Steps + 1)
        );

    /// <summary>Creates a character class from inclusive ranges.</summary>
    /// <param name="pairs">The first and the last character of each range.</param>
    private static CharacterSet Ranges(string pairs) => Union([.. pairs.Chunk(2).Select(pair => Range(pair[0], pair[1]))]);
}
