using System.Globalization;

namespace LogCluster.Cli.Output;

/// <summary>Keeps a spreadsheet from running text as a formula, by prefixing an apostrophe. Numbers stay numbers.</summary>
internal static class CsvCell
{
    private const NumberStyles PlainNumber = NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;

    public static string Escape(string text) => IsFormula(text) ? $"'{text}" : text;

    public static string Unescape(string cell) => cell is ['\'', .. var text] && IsFormula(text) ? text : cell;

    private static bool IsFormula(string text) =>
        text.AsSpan().TrimStart() is ['=' or '+' or '-' or '@', _, ..]
        && !(double.TryParse(text, PlainNumber, CultureInfo.InvariantCulture, out var number) && double.IsFinite(number));
}
