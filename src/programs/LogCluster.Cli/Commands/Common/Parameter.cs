using System.CommandLine;

namespace LogCluster.Cli.Commands.Common;

/// <summary>
/// Creates common kinds of options and arguments. A help name is the value's placeholder, such as WHERE in <c>--to WHERE</c>.
/// </summary>
internal static class Parameter
{
    public static Option<T> WithValue<T>(string name, string helpName, string description, params string[] aliases) =>
        new(name, aliases) { Description = description, HelpName = helpName };

    /// <summary>Creates a repeatable option, whose value defaults to an empty array.</summary>
    public static Option<string[]> Repeatable(string name, string helpName, string description, params string[] aliases) =>
        WithValue<string[]>(name, helpName, description, aliases).ByDefault([]);

    /// <summary>Creates a positional argument that accepts zero or more values.</summary>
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
