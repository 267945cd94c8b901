using System.CommandLine;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Declares the usual kinds of options and arguments. A help name stands for the value, as in <c>--to WHERE</c>.</summary>
internal static class Parameter
{
    public static Option<T> WithValue<T>(string name, string helpName, string description, params string[] aliases) =>
        new(name, aliases) { Description = description, HelpName = helpName };

    /// <summary>An option that may be typed several times. Its value is empty, and not null, if it is missing.</summary>
    public static Option<string[]> Repeatable(string name, string helpName, string description, params string[] aliases) =>
        WithValue<string[]>(name, helpName, description, aliases).ByDefault([]);

    /// <summary>An argument of any number of words, or none.</summary>
    public static Argument<string[]> Words(string name, string description) =>
        new(name)
        {
            Description = description,
            Arity = ArgumentArity.ZeroOrMore,
            DefaultValueFactory = _ => [],
        };

    public static Option<T> ByDefault<T>(this Option<T> option, T value)
    {
        option.DefaultValueFactory = _ => value;
        return option;
    }
}
