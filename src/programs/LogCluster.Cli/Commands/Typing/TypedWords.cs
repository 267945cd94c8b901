using System.CommandLine;
using System.CommandLine.Parsing;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Typing;

/// <summary>
/// Validates command-line arguments before parsing, because the parser would treat an unknown option as a positional argument, such as a
/// topic name. Translates Kafka script options, and suggests corrections for unknown words.
/// </summary>
internal static class TypedWords
{
    /// <summary>The word after which everything is an argument, even with a leading dash.</summary>
    private const string EndOfOptions = "--";

    /// <summary>
    /// Rewrites command-line arguments to logctl's own command and option names. Throws <see cref="WrongCommandLineException"/> for an
    /// unknown command or option.
    /// </summary>
    public static IReadOnlyList<string> Translate(Command root, IReadOnlyList<string> typed)
    {
        // A directive of the parser, such as [suggest:12], has a whole command line as its next word.
        if (typed is [['[', ..], ..])
            return typed;
        if (typed is ["version"])
            return ["--version"];
        if (IsHelp(typed) || typed is ["help", ..] || (typed is [var family, "help"] && Find(root, family) is { Subcommands.Count: > 0 }))
            return HelpFor(root, typed);
        List<string> words = [.. typed.TakeWhile(word => word != EndOfOptions)];
        var path = new List<string>();
        var afterOptions = typed.Skip(words.Count).ToList();
        var command = FindCommand(root, words, path);
        var arguments = new List<string>();
        var rest = KafkaProperties.Translate(command, words);
        for (var i = 0; i < words.Count; i++)
        {
            // The parser would take the next option for the value.
            if (
                i > 0
                && IsLongOption(words[i])
                && OptionOf(command, words[i - 1]) is { Arity.MinimumNumberOfValues: > 0 }
                && !words[i - 1].Contains('=', StringComparison.Ordinal)
            )
                throw new WrongCommandLineException(
                    $"{words[i - 1]} requires a value. To use {words[i]} as its value, type {words[i - 1]}={words[i]}"
                );
            var option = IsLongOption(words[i]) ? OptionOf(command, words[i]) : null;
            // The parser would take the value for the next argument.
            if (option is not null && IsSwitch(option) && words[i].Split('=') is [var name, not ("true" or "false"), ..])
                throw new WrongCommandLineException($"{name} takes no value.");
            if (!IsLongOption(words[i]) || option is not null)
            {
                rest.Add(words[i]);
                continue;
            }

            var isKnown = KafkaOptions.TryTranslate(command, words, ref i, arguments, rest);
            if (!isKnown)
                throw UnknownOption(command, words[i]);
        }

        if (OptionOf(command, "--execute") is not null)
            AddExecute([.. typed.TakeWhile(word => word != EndOfOptions)], rest);
        return [.. path, .. arguments, .. rest, .. afterOptions];
    }

    /// <summary>
    /// Returns the arguments that show the help for the typed command. Help works whatever options are typed, but not for a command that
    /// does not exist.
    /// </summary>
    private static List<string> HelpFor(Command root, IReadOnlyList<string> typed)
    {
        var path = new List<string>();
        FindCommand(root, [.. typed.TakeWhile(word => word != EndOfOptions).Where(word => !IsHelp([word]) && word != "help")], path);
        return [.. path, "--help"];
    }

    /// <summary>Adds <c>--execute</c> for actions that Kafka scripts apply immediately, unless <c>--dry-run</c> is given.</summary>
    private static void AddExecute(IReadOnlyList<string> words, List<string> rest)
    {
        var isPlan = rest.Contains("--dry-run");
        if (!isPlan && words.Any(word => KafkaOptions.ExecutesAtOnce(word.Split('=')[0])) && !rest.Contains("--execute"))
            rest.Add("--execute");
    }

    /// <summary>
    /// Rejects unknown single-dash options that the parser treated as positional arguments. Negative numbers such as -10 are allowed.
    /// </summary>
    public static void CheckArguments(ParseResult parsed, IReadOnlyList<string> words)
    {
        if (IsHelp(words))
            return;
        var exempt = words.SkipWhile(word => word != EndOfOptions).ToHashSet(StringComparer.Ordinal);
        var arguments = parsed
            .CommandResult.Children.OfType<ArgumentResult>()
            .SelectMany(argument => argument.Tokens)
            .Select(token => token.Value);
        foreach (var word in arguments.Concat(parsed.UnmatchedTokens))
        {
            if (word.Length > 1 && word[0] == '-' && !char.IsAsciiDigit(word[1]) && !exempt.Contains(word))
                throw UnknownOption(parsed.CommandResult.Command, word);
        }
    }

    /// <summary>The options of a command and those that it inherits.</summary>
    public static IEnumerable<Option> OptionsOf(Command command)
    {
        foreach (var option in command.Options)
            yield return option;
        foreach (var inherited in command.Parents.OfType<Command>().SelectMany(OptionsOf).Where(option => option.Recursive))
            yield return inherited;
    }

    public static Option? OptionOf(Command command, string word)
    {
        var name = word.Split('=')[0];
        return OptionsOf(command).FirstOrDefault(option => option.Name == name || option.Aliases.Contains(name));
    }

    /// <summary>Returns a command's full name, such as <c>logctl topics create</c>.</summary>
    public static string PathOf(Command command) =>
        command.Parents.OfType<Command>().FirstOrDefault() is { } parent ? $"{PathOf(parent)} {command.Name}" : command.Name;

    private static bool IsHelp(IEnumerable<string> words) => words.Any(word => word is "--help" or "-h" or "-?");

    private static bool IsLongOption(string word) =>
        word.Length > 2 && word.StartsWith("--", StringComparison.Ordinal) && char.IsAsciiLetter(word[2]);

    /// <summary>
    /// Returns the selected subcommand, and moves its name parts from <paramref name="words"/> to <paramref name="path"/>.
    /// </summary>
    private static Command FindCommand(Command root, List<string> words, List<string> path)
    {
        var command = root;
        var i = 0;
        while (i < words.Count && command.Subcommands.Count > 0)
        {
            var found = Find(command, words[i]);
            if (words.FindIndex(word => KafkaOptions.FindAction(command, word) is not null) is var elsewhere and >= 0)
            {
                path.Clear();
                path.AddRange(KafkaOptions.FindAction(command, words[elsewhere])!);
                words.RemoveAt(elsewhere);
                return path.Aggregate(root, (parent, name) => Find(parent, name)!);
            }

            if (found is null && command != root)
            {
                // Kafka's scripts select the action by an option: kafka-topics --describe.
                var action = words.FindIndex(word => IsLongOption(word) && Find(command, word[2..]) is not null);
                // After a command it is an option of that: -b HOST:PORT exchanges create --bind.
                var arguments = words
                    .Take(action)
                    .Where((_, at) => at == 0 || !words[at - 1].StartsWith('-') || words[at - 1].Contains('='));
                if (action >= 0 && arguments.All(word => Find(command, word) is null))
                {
                    found = Find(command, words[action][2..]);
                    i = action;
                }
            }

            if (found is null && words[i].StartsWith('-'))
            {
                i += HasValueBehind(command, words[i]) ? 2 : 1;
                continue;
            }

            // The word may be the value of an option that does not exist.
            if (
                found is null
                && i > 0
                && words[i - 1].StartsWith('-')
                && OptionOf(command, words[i - 1]) is null
                && !KafkaOptions.NamesFor(command).Contains(words[i - 1], StringComparer.Ordinal)
            )
                throw UnknownOption(command, words[i - 1]);
            command = found ?? throw UnknownCommand(root, command, words[i], words);
            path.Add(command.Name);
            words.RemoveAt(i);
            i = 0;
        }

        return command;
    }

    private static bool HasValueBehind(Command command, string word) =>
        !word.Contains('=', StringComparison.Ordinal)
        && (
            OptionOf(command, word) is { } option
                ? !IsSwitch(option)
                : KafkaOptions.NamesFor(command).Contains(word, StringComparer.Ordinal)
        );

    /// <summary>True for an option without a value.</summary>
    public static bool IsSwitch(Option option) => option.ValueType == typeof(bool) || option.Arity.MaximumNumberOfValues == 0;

    /// <summary>Finds a subcommand by its name, alias, or singular as in rpk.</summary>
    private static Command? Find(Command command, string word) =>
        command.Subcommands.FirstOrDefault(candidate => candidate.Name == word || candidate.Aliases.Contains(word))
        ?? command.Subcommands.FirstOrDefault(candidate => candidate.Name == $"{word}s");

    private static WrongCommandLineException UnknownCommand(Command root, Command command, string word, List<string> words)
    {
        var known = command.Subcommands.Select(candidate => candidate.Name).ToList();
        var elsewhere =
            word == "undelete" ? "logctl restore"
            : NearestWord.SynonymOf(word, known) is null ? FindElsewhere(root, command, word, words)
            : null;
        return new(
            $"{PathOf(command)} has no command "
                + $"{word}.{(elsewhere is null ? NearestWord.Suggest(word, known) : $" Did you mean {elsewhere}?")}{TryHelp(command)}"
        );
    }

    /// <summary>
    /// Suggests the intended command for reversed words (<c>create topic</c>), a wrong parent (<c>groups lag</c>), or a superfluous parent
    /// (rpk's <c>topic produce</c>).
    /// </summary>
    private static string? FindElsewhere(Command root, Command command, string word, List<string> words)
    {
        if (command != root && Find(root, word) is { } single)
            return PathOf(single);
        if (words.Select(other => Find(root, other)).FirstOrDefault(other => other is not null) is { } named)
            return Find(named, word) is { } found ? PathOf(found)
                : NearestWord.SynonymOf(word, named.Subcommands.Select(other => other.Name)) is { } meant ? $"{PathOf(named)} {meant}"
                : null;
        return root.Subcommands.Select(family => Find(family, word)).Where(other => other is not null).ToList() is [var only]
            ? PathOf(only!)
            : null;
    }

    private static WrongCommandLineException UnknownOption(Command command, string word)
    {
        var name = word.Split('=')[0];
        var known = OptionsOf(command).Where(option => !option.Hidden).Select(option => option.Name);
        var suggestion = NearestWord.Suggest(name, known.Concat(KafkaOptions.NamesFor(command)));
        return new($"{PathOf(command)} has no option {name}.{suggestion}{TryHelp(command)}");
    }

    /// <summary>Returns the usage hint that follows an error message.</summary>
    public static string TryHelp(Command command) =>
        $"{(command is LogctlCommand { Hint: { } hint } ? $"\n{hint}" : "")}\nTry: {PathOf(command)} --help";
}
