using System.Buffers;
using System.Buffers.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>Loads a .proto file and its imports, dependencies first and each file only once. Single use.</summary>
internal sealed class ProtoLoader(List<(string Name, string Text)> imports, WorkBudget workBudget)
{
    private readonly HashSet<string> _started = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (FileDescriptorProto File, List<ProtoMessage> Messages)> _loaded = new(StringComparer.Ordinal);

    public ProtoTypes Types { get; } = new(workBudget);

    /// <summary>Whether a binary descriptor had an option that cannot be printed, because no import defines it.</summary>
    public bool HasDroppedOption { get; private set; }

    /// <summary>The wire tag of Confluent's options.</summary>
    private static ReadOnlySpan<byte> MetaTag => [0x82, 0x44];

    /// <summary>Loads a schema and its imports, and returns its descriptor and top-level messages.</summary>
    /// <param name="isStrict">Whether to apply protoc's rules. Otherwise errors that do not affect records are tolerated.</param>
    public (FileDescriptorProto File, List<ProtoMessage> Messages) Load(string text, bool isStrict)
    {
        using var level = workBudget.Descend();
        Import(BuiltInProtos.DescriptorPath, isStrict);
        // Only the parser checks names and nesting, so a descriptor passes it too.
        var parser = new ProtoParser(Base64.IsValid(text) ? PrintDescriptor(text, isStrict) : text, workBudget);
        var file = parser.Parse();
        var usesMeta = parser.Options.Exists(one => one.Option.Name.TrimStart('(', '.').StartsWith("confluent.", StringComparison.Ordinal));
        var messages = Add(file, isStrict, usesMeta);
        ApplyOptions(parser, file, isStrict);
        if (!isStrict)
            return (file, messages);
        if (parser.Violation is { } violation)
            throw new SchemaException(violation);
        new ProtoSymbols(Types, workBudget).Validate(
            file,
            Reachable(file.Dependency, import => import.Dependency).Select(import => import.File),
            Reachable(file.Dependency, PublicImportsOf).Select(import => import.File)
        );
        new ProtoRules(file).Validate(messages, Types.Linked);
        return (file, messages);
    }

    /// <summary>
    /// Returns the messages of the first public import that declares any. A file without its own messages uses these instead.
    /// </summary>
    public List<ProtoMessage> FindExportedMessages(FileDescriptorProto file) =>
        Reachable(PublicImportsOf(file), PublicImportsOf).FirstOrDefault(import => import.Messages.Count > 0).Messages ?? [];

    private static IEnumerable<string> PublicImportsOf(FileDescriptorProto file) => file.PublicDependency.Select(at => file.Dependency[at]);

    private IEnumerable<(FileDescriptorProto File, List<ProtoMessage> Messages)> Reachable(
        IEnumerable<string> paths,
        Func<FileDescriptorProto, IEnumerable<string>> importsOf
    )
    {
        var (open, seen) = (new Queue<string>(paths), new HashSet<string>(StringComparer.Ordinal));
        while (open.TryDequeue(out var path))
        {
            if (!seen.Add(path) || !_loaded.TryGetValue(path, out var import))
                continue;
            yield return import;
            foreach (var next in importsOf(import.File))
                open.Enqueue(next);
        }
    }

    private string PrintDescriptor(string base64, bool isStrict)
    {
        workBudget.Spend(4L * WorkBudget.PartSteps * base64.Length);
        var bytes = Convert.FromBase64String(base64);
        var file = FileDescriptorProto.Parser.ParseFrom(bytes);
        var printer = new ProtoPrinter(file, Types, isSorted: false, workBudget);
        var text = printer.Print(Add(file, isStrict, usesMeta: bytes.AsSpan().IndexOf(MetaTag) >= 0));
        HasDroppedOption = printer.UnknownOption is not null;
        return HasDroppedOption && isStrict
            ? throw new SchemaException($"The option number {printer.UnknownOption} is not defined. Import the file that defines it.")
            : text;
    }

    private void ApplyOptions(ProtoParser parser, FileDescriptorProto file, bool isStrict)
    {
        var assigned = new Dictionary<IMessage, HashSet<string>>(ReferenceEqualityComparer.Instance);
        foreach (var (target, scope, option) in parser.Options)
        {
            try
            {
                var (owner, bytes) = (Types.Messages[BuiltInProtos.NameOf(target)], new ArrayBufferWriter<byte>());
                option.WriteTo(bytes, owner, FindExtension);
                target.MergeFrom(bytes.WrittenSpan);
                if (!isStrict)
                    continue;
                if (option.Name == "features" && !file.HasEdition)
                    throw new SchemaException("Only a file with an edition can set features.");
                if (option.Name == "uninterpreted_option")
                    throw new SchemaException("The option name uninterpreted_option is reserved.");
                assigned.TryAdd(target, new(StringComparer.Ordinal));
                option.Validate(owner, FindExtension, assigned[target]);
            }
            catch (SchemaException e) when (!isStrict && e is not WorkLimitException)
            {
                Types.UnresolvedOptions.TryAdd(target, []);
                Types.UnresolvedOptions[target].Add(option);
            }

            ProtoField? FindExtension(string name) => Types.FindExtension(name, ProtoTypes.ScopeOf(file) + scope);
        }
    }

    /// <summary>Adds a file to the symbol table after loading its imports, and returns its top-level messages.</summary>
    /// <param name="usesMeta">Whether the file may have Confluent's options, which Kafka Connect uses without importing them.</param>
    private List<ProtoMessage> Add(FileDescriptorProto file, bool isStrict, bool usesMeta = false)
    {
        foreach (var path in file.Dependency)
            Import(path, isStrict);
        if (usesMeta && !Types.Messages[".google.protobuf.FieldOptions"].Fields.ContainsKey(BuiltInProtos.MetaNumber))
            Import(BuiltInProtos.MetaPath, isStrict);
        return Types.Add(file);
    }

    private void Import(string path, bool isStrict)
    {
        if (!_started.Add(path))
            return;
        if (BuiltInProtos.FindDescriptor(path) is { } known)
        {
            _loaded[path] = (known, Add(known, isStrict));
            _loaded[path].Messages.ForEach(message => message.WellKnownName = message.Descriptor.Name);
        }
        else if ((imports.FindLast(import => import.Name == path).Text ?? BuiltInProtos.FindText(path)) is { } text)
            _loaded[path] = Load(text, isStrict: false);
        else if (BuiltInProtos.FindCommon(path) is { } common)
            _loaded[path] = (common, Add(common, isStrict));
        else if (isStrict)
            throw new SchemaException($"The import {Excerpt.Of(path)} requires a reference with that name.");
    }
}
