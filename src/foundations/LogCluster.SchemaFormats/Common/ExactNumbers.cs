using System.Globalization;
using System.Numerics;

namespace LogCluster.SchemaFormats.Common;

/// <summary>Parses numbers without losing digits. Each method returns null if the target type cannot hold the value.</summary>
internal static class ExactNumbers
{
    /// <summary>The maximum text length and decimal exponent, because big numbers take quadratic time.</summary>
    private const int DigitsMax = 2_048;

    /// <summary>Returns a decimal number multiplied by 10^<paramref name="scale"/>, if the product is an integer.</summary>
    public static BigInteger? ParseScaled(string text, int scale)
    {
        var parts = text.Split(['e', 'E'], 2);
        return
            text.Length <= DigitsMax
            && int.TryParse(parts is [_, var given] ? given : "0", CultureInfo.InvariantCulture, out var exponent)
            && exponent is > -DigitsMax and < DigitsMax
            && BigInteger.TryParse($"{parts[0]}e{exponent + scale}", NumberStyles.Float, CultureInfo.InvariantCulture, out var scaled)
            ? scaled
            : null;
    }

    /// <summary>
    /// Returns the nearest float or double, if it reproduces every significant digit of the text. A float holds 0.1, but not 16777217.
    /// </summary>
    /// <param name="mayRound">Whether to accept a loss of digits, as for constants in a schema.</param>
    public static double? ParseReal(string text, bool isSingle, bool mayRound)
    {
        var culture = CultureInfo.InvariantCulture;
        if (!double.TryParse(text, NumberStyles.Float, culture, out var value))
            return null;
        if (isSingle)
            value = float.Parse(text, NumberStyles.Float, culture);
        var digits = DigitsOf(text);
        return
            mayRound
            || digits.Length == 0
            || digits == DigitsOf(isSingle ? ((float)value).ToString(culture) : value.ToString(culture))
            || (digits.Length <= DigitsMax && digits == DigitsOf(value.ToString($"E{digits.Length - 1}", culture)))
            ? value
            : null;
    }

    private static string DigitsOf(string number) => string.Concat(number.Split('e', 'E')[0].Where(char.IsAsciiDigit)).Trim('0');
}
