using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using YamlDotNet.Core;
using YamlDotNet.Core.Events;

namespace LogCluster.Wording.ClusterFiles;

/// <summary>
/// Reads and writes one YAML document, with anchors and merge keys. It uses only YamlDotNet's parser and emitter, which require no
/// reflection.
/// </summary>
internal sealed partial class YamlSyntax
{
    /// <summary>The most values that aliases may add. Nested aliases would otherwise expand exponentially.</summary>
    private const long AliasedValuesMax = 500_000;

    /// <summary>A long scalar counts as one value for each of so many characters.</summary>
    private const int CharactersPerValue = 64;

    private readonly Parser _parser;
    private readonly string _file;
    private readonly Dictionary<AnchorName, (FileNode Node, long ValueCount)> _anchors = [];
    private long _valueCount;
    private long _aliasedCount;

    private YamlSyntax(string text, string file)
    {
        _parser = new(new StringReader(text));
        _file = file;
    }

    public static FileNode Read(string text, string file)
    {
        // The parser would take this character for the end of the file.
        if (text.IndexOf('\0', StringComparison.Ordinal) is >= 0 and var at)
            throw new FilePlace(file, text.AsSpan(0, at).Count('\n') + 1).Error(
                "The file contains a NUL character. Save it as UTF-8 text."
            );
        var syntax = new YamlSyntax(text, file);
        try
        {
            return syntax.ReadDocument();
        }
        catch (YamlException e)
        {
            var extent = e.End.Line > e.Start.Line ? $" Check the text up to line {e.End.Line}." : "";
            throw new FilePlace(file, e.Start.Line).Error(e.Message + extent);
        }
        catch (InvalidOperationException)
        {
            // The scanner throws this for some unclosed brackets.
            throw new FilePlace(file, syntax._parser.Current?.End.Line ?? 1).Error("The YAML is invalid. Check its brackets and quotes.");
        }
    }

    public static string Write(JsonNode root)
    {
        using var text = new StringWriter { NewLine = "\n" };
        var emitter = new Emitter(text, EmitterSettings.Default.WithIndentedSequences().WithNewLine("\n"));
        emitter.Emit(new StreamStart());
        emitter.Emit(new DocumentStart());
        Emit(emitter, root);
        emitter.Emit(new DocumentEnd(isImplicit: true));
        emitter.Emit(new StreamEnd());
        return text.ToString();
    }

    private static void Emit(Emitter emitter, JsonNode? node)
    {
        switch (node)
        {
            case JsonObject fields:
                emitter.Emit(new MappingStart());
                foreach (var (name, value) in fields)
                {
                    emitter.Emit(ScalarOf(name));
                    Emit(emitter, value);
                }

                emitter.Emit(new MappingEnd());
                break;
            case JsonArray items:
                var style = items.All(item => item is JsonValue) ? SequenceStyle.Flow : SequenceStyle.Block;
                emitter.Emit(new SequenceStart(AnchorName.Empty, TagName.Empty, isImplicit: true, style));
                foreach (var item in items)
                    Emit(emitter, item);
                emitter.Emit(new SequenceEnd());
                break;
            default:
                emitter.Emit(
                    node?.GetValueKind() == JsonValueKind.String ? ScalarOf((string)node!) : new Scalar(node?.ToJsonString() ?? "null")
                );
                break;
        }
    }

    private static Scalar ScalarOf(string text) =>
        new(AnchorName.Empty, TagName.Empty, text, PlainText().IsMatch(text) ? ScalarStyle.Plain : ScalarStyle.DoubleQuoted, true, true);

    /// <summary>Matches text that no YAML version reads as another type: a word that is no Boolean or null, or a duration.</summary>
    [GeneratedRegex(
        @"\A((?!(y|n|yes|no|on|off|true|false|null|nan|infinity)\z)[a-z/][a-z0-9._/,*-]*|[0-9]+ [a-z][a-z0-9 ]*[a-z]|[0-9]+ [hs])\z",
        RegexOptions.IgnoreCase | RegexOptions.ExplicitCapture
    )]
    private static partial Regex PlainText();

    private FileNode ReadDocument()
    {
        FileNode root = new FileNode.Null(Line: 1);
        _parser.Consume<StreamStart>();
        while (_parser.TryConsume<DocumentStart>(out _))
        {
            var document = ReadValue(depth: 0);
            if (root is not FileNode.Null && document is not FileNode.Null)
                throw new FilePlace(_file, document.Line).Error(
                    "The file contains a second YAML document. Merge both, and remove the ---."
                );
            root = document is FileNode.Null ? root : document;
            _parser.Consume<DocumentEnd>();
        }

        return root;
    }

    private FileNode ReadValue(int depth)
    {
        if (_parser.TryConsume<AnchorAlias>(out var alias))
            return Resolve(alias);
        var start = _parser.Consume<NodeEvent>();
        var place = new FilePlace(_file, start.Start.Line);
        if (depth > FileNode.DepthMax)
            throw place.Error($"Values are nested more than {FileNode.DepthMax} levels deep.");
        if (!start.Tag.IsEmpty)
            throw place.Error("YAML tags are not supported. If the value starts with !, put it in quotes.");
        var countBefore = _valueCount;
        _valueCount += 1 + (((start as Scalar)?.Value.Length ?? 0) / CharactersPerValue);
        FileNode node = start switch
        {
            Scalar { Style: ScalarStyle.Plain, Value: "" or "~" or "null" or "Null" or "NULL" } => new FileNode.Null(place.Line),
            Scalar scalar => new FileNode.Scalar(place.Line, scalar.Value, IsQuoted: scalar.Style != ScalarStyle.Plain),
            SequenceStart => ReadSequence(place.Line, depth + 1),
            _ => ReadMapping(place.Line, depth + 1),
        };
        if (!start.Anchor.IsEmpty)
            _anchors[start.Anchor] = (node, _valueCount - countBefore);
        return node;
    }

    private FileNode Resolve(AnchorAlias alias)
    {
        var place = new FilePlace(_file, alias.Start.Line);
        if (!_anchors.TryGetValue(alias.Value, out var anchor))
            throw place.Error($"The anchor &{Excerpt.Of(alias.Value.Value)} is not defined. If the value starts with *, put it in quotes.");
        _valueCount += anchor.ValueCount;
        _aliasedCount += anchor.ValueCount;
        return _aliasedCount <= AliasedValuesMax
            ? anchor.Node
            : throw place.Error($"Aliases expand to more than {AliasedValuesMax} values.");
    }

    private FileNode.Sequence ReadSequence(long line, int depth)
    {
        var sequence = new FileNode.Sequence(line, []);
        while (!_parser.TryConsume<SequenceEnd>(out _))
            sequence.Items.Add(ReadValue(depth));
        return sequence;
    }

    private FileNode.Mapping ReadMapping(long line, int depth)
    {
        List<(FileNode.Scalar Name, FileNode Value)> own = [];
        List<(FileNode.Scalar Name, FileNode Value)> merged = [];
        while (!_parser.TryConsume<MappingEnd>(out _))
        {
            var key = ReadValue(depth);
            var name = key as FileNode.Scalar ?? throw new FilePlace(_file, key.Line).Error("A field name must be text. Put it in quotes.");
            var value = ReadValue(depth);
            if (name is not { Text: "<<", IsQuoted: false })
            {
                own.Add((name, value));
                continue;
            }

            foreach (var source in value is FileNode.Sequence sources ? sources.Items : [value])
                merged.AddRange(
                    (source as FileNode.Mapping)?.Fields ?? throw new FilePlace(_file, key.Line).Error("<< requires a mapping.")
                );
        }

        // The mapping's own fields take precedence, and then the first source.
        if (merged.Count > 0)
            own.AddRange([.. merged.ExceptBy(own.Select(field => field.Name.Text), field => field.Name.Text, StringComparer.Ordinal)]);
        return new(line, own);
    }
}
