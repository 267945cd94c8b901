using System.Text.RegularExpressions;

namespace LogCluster.Harness;

/// <summary>A command that a page shows after <c>$</c>, with its output. One inside a comment prepares the cluster.</summary>
/// <param name="Line">The command. Lines that end in a backslash are joined.</param>
/// <param name="Shown">Its output in the page, where three dots stand for any text.</param>
public sealed partial record PageStep(string Line, string Shown)
{
    private const string Gap = "...";

    /// <summary>Where <see cref="Shown"/> begins in the text of the page.</summary>
    public int ShownAt { get; private init; }

    /// <summary>The step is in a <c>shell-session</c> block. All others run on nodes of this machine.</summary>
    public bool NeedsKubernetes { get; private init; }

    public bool IsShortened => Shown.Contains(Gap, StringComparison.Ordinal);

    /// <summary>Finds the steps of a page or of one of its sections, in their order.</summary>
    public static List<PageStep> AllOf(string text) =>
        [
            .. from step in Step().Matches(text)
            let output = step.Groups["output"]
            select new PageStep(step.Groups["line"].Value.Replace("\\\n", "", StringComparison.Ordinal), output.Value)
            {
                ShownAt = output.Index,
                NeedsKubernetes = text[..step.Index].Split("```")[^1].StartsWith("shell-session\n", StringComparison.Ordinal),
            },
        ];

    /// <summary>Whether the page shows this output, apart from its spacing and the values that vary from run to run.</summary>
    /// <param name="masksNumbers">With several nodes, chance decides on leaders, epochs and placement.</param>
    public bool Shows(string printed, bool masksNumbers)
    {
        var parts = Shown.Split(Gap).Select(part => Regex.Escape(Mask(part)));
        return Regex.IsMatch(Mask(printed), $"^{string.Join(".*", parts)}$", RegexOptions.None, Wait.DefaultTimeout);

        string Mask(string text)
        {
            text = Varying().Replace(string.Join(' ', text.Split([' ', '\t', '\n'], StringSplitOptions.RemoveEmptyEntries)), "#");
            return masksNumbers ? Number().Replace(text, "#") : text;
        }
    }

    [GeneratedRegex(@"^\$ (?<line>(.*\\\n)*.+)\n(?<output>((?!\$ |```|-->).*\n)*)", RegexOptions.Multiline | RegexOptions.ExplicitCapture)]
    private static partial Regex Step();

    /// <summary>Times, ages, sizes, percentages and ids.</summary>
    [GeneratedRegex(@"\d{4}-[\d-]+T[\d:.]+Z|[\d.]+ (s|min|[KMGT]?B|%)(?![\w-])|(?<!\S)[\w-]{22}(?!\S)", RegexOptions.ExplicitCapture)]
    private static partial Regex Varying();

    [GeneratedRegex(@"\d+")]
    private static partial Regex Number();
}
