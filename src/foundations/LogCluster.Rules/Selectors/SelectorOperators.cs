using System.Globalization;

namespace LogCluster.Rules.Selectors;

/// <summary>Implements the operators of selectors, with Java's numeric promotion. Null is the unknown value.</summary>
internal static class SelectorOperators
{
    private const int NumberLengthMax = 64;

    private static readonly object True = true;
    private static readonly object False = false;

    public static object? Box(bool? truth) =>
        truth is null ? null
        : truth.Value ? True
        : False;

    /// <summary>Evaluates a chain of AND or of OR.</summary>
    /// <param name="decisive">The operand value that decides the result: true for OR, and false for AND.</param>
    public static bool? Combine(List<Expression> operands, bool decisive, SelectorInput input)
    {
        var isUnknown = false;
        foreach (var operand in operands)
        {
            var truth = operand.Evaluate(input) as bool?;
            if (truth == decisive)
                return decisive;
            isUnknown |= truth is null;
        }

        return isUnknown ? null : !decisive;
    }

    /// <summary>Compares two values. Every comparison of different types is false.</summary>
    public static bool? Compare(string symbol, object? left, object? right)
    {
        if (left is null || right is null)
            return null;
        int? order = (left, right) switch
        {
            (long a, long b) => a.CompareTo(b),
            (string a, string b) => string.CompareOrdinal(a, b),
            (bool a, bool b) when symbol is "=" or "<>" => a.CompareTo(b),
            _ when (RealOf(left), RealOf(right)) is ({ } a and not double.NaN, { } b and not double.NaN) => a.CompareTo(b),
            _ => null,
        };
        return order is not null
            && symbol.Contains(
                order < 0 ? '<'
                    : order > 0 ? '>'
                    : '=',
                StringComparison.Ordinal
            );
    }

    /// <summary>Applies an arithmetic operator. Integers wrap around, and their division by zero is unknown.</summary>
    public static object? Calculate(char symbol, object? left, object? right) =>
        (symbol, left, right) switch
        {
            ('/' or '%', long, 0L) or ('/' or '%', long.MinValue, -1L) => null,
            (_, long a, long b) => (object)Apply(symbol, a, b),
            _ => (RealOf(left), RealOf(right)) is ({ } a, { } b) ? Apply(symbol, a, b) : null,
        };

    /// <summary>Converts text to the type of a number or boolean that it is compared with. Other text is unknown as a number.</summary>
    public static object? ConvertText(object? value, object? like) =>
        (value, like) switch
        {
            (string text, bool) => Box(text.Equals("true", StringComparison.OrdinalIgnoreCase)),
            (string { Length: > NumberLengthMax }, long or double) => null,
            (string text, long or double) when long.TryParse(text, CultureInfo.InvariantCulture, out var whole) => whole,
            (string text, long or double) => double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var real)
                ? real
                : null,
            _ => value,
        };

    private static double? RealOf(object? value) => value as long? ?? value as double?;

    private static T Apply<T>(char symbol, T left, T right)
        where T : System.Numerics.INumber<T> =>
        unchecked(
            symbol switch
            {
                '+' => left + right,
                '-' => left - right,
                '*' => left * right,
                '/' => left / right,
                _ => left % right,
            }
        );
}
