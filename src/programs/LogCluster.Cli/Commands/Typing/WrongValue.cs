using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;

namespace LogCluster.Cli.Commands.Typing;

/// <summary>Builds error messages for invalid option and argument values, replacing parser messages that mention .NET types.</summary>
internal static class WrongValue
{
    private const int AnyNumber = 3;

    /// <summary>Rewords a parser error about an invalid value; null for other errors and for messages that logctl itself wrote.</summary>
    public static string? Describe(ParseError error) =>
        error.Message.StartsWith('-')
            ? null
            : error.SymbolResult switch
            {
                OptionResult { Option: { } option, Tokens.Count: 0 } when option.Arity.MinimumNumberOfValues > 0 =>
                    $"{option.Name} requires a value{Example(option.ValueType, DefaultOf(option))}.",
                OptionResult { Option: { } option } result => Describe(option.Name, option.ValueType, DefaultOf(option), result.Tokens),
                ArgumentResult { Argument: { } argument } result => Describe(argument.Name, argument.ValueType, null, result.Tokens),
                _ => null,
            };

    private static string? Describe(string name, Type type, object? normally, IReadOnlyList<Token> tokens)
    {
        var number = NumberOf(type);
        // Without such a value another rule was broken, and the error has its sentence.
        if (number is null || tokens.FirstOrDefault(token => !IsOf(number, token.Value)) is not { } wrong)
            return null;
        var isTooLarge = long.TryParse(wrong.Value, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out _);
        return $"{name} {wrong.Value}: {(isTooLarge ? "that is too large; " : "")}use a{(number == typeof(double) ? "" : " whole")} "
            + $"number{Example(type, normally)}.";
    }

    private static string Example(Type type, object? normally) =>
        NumberOf(type) is null ? "" : string.Create(CultureInfo.InvariantCulture, $", such as {normally ?? AnyNumber}");

    private static object? DefaultOf(Option option) =>
        option.HasDefaultValue && NumberOf(option.ValueType) == option.ValueType ? option.GetDefaultValue() : null;

    /// <summary>Returns the numeric type of a scalar, nullable or array value; null if it is not numeric.</summary>
    private static Type? NumberOf(Type type)
    {
        var single = type.GetElementType() ?? Nullable.GetUnderlyingType(type) ?? type;
        return single == typeof(short) || single == typeof(int) || single == typeof(long) || single == typeof(double) ? single : null;
    }

    private static bool IsOf(Type number, string text) =>
        number == typeof(short) ? short.TryParse(text, CultureInfo.InvariantCulture, out _)
        : number == typeof(int) ? int.TryParse(text, CultureInfo.InvariantCulture, out _)
        : number == typeof(long) ? long.TryParse(text, CultureInfo.InvariantCulture, out _)
        : double.TryParse(text, CultureInfo.InvariantCulture, out _);
}
