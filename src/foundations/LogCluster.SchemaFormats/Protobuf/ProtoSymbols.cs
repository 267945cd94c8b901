using Google.Protobuf.Reflection;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// Applies protoc's scoping rules to a new file: names are unique in their scope, and each type is visible where it is used. Single use.
/// </summary>
internal sealed class ProtoSymbols(ProtoTypes types, WorkBudget workBudget)
{
    private enum Kind
    {
        /// <summary>A field, oneof, enum value or method.</summary>
        Member,

        /// <summary>A message, enum or service.</summary>
        Container,
        Package,
    }

    /// <summary>
    /// Validates name uniqueness and type visibility. Throws <see cref="SchemaException"/> for the first violation in the most recently
    /// added file.
    /// </summary>
    /// <param name="imported">The direct and transitive imports.</param>
    /// <param name="visible">The direct imports, and the files that they import publicly.</param>
    public void Validate(FileDescriptorProto file, IEnumerable<FileDescriptorProto> imported, IEnumerable<FileDescriptorProto> visible)
    {
        var all = TableOf(imported);
        foreach (var (name, kind) in SymbolsOf(file))
        {
            if (!all.TryAdd(name, kind) && (kind, all[name]) != (Kind.Package, Kind.Package))
                throw new SchemaException(
                    $"{Excerpt.Of(name[1..])} is defined twice. Enum values share the scope that contains their enum."
                );
        }

        var usable = TableOf(visible.Append(file));
        foreach (var (name, scope, fullName) in types.Uses)
        {
            if (!usable.ContainsKey(fullName))
                throw new SchemaException($"The type {Excerpt.Of(name)} is not imported. Import its file directly, or with import public.");
            // The innermost scope that has the first part of a name must have the whole name.
            if (
                name.Split('.', 2) is [{ Length: > 0 } first, var rest]
                && types.Candidates(first, scope).FirstOrDefault(one => usable.GetValueOrDefault(one) != Kind.Member) is { } found
                && $"{found}.{rest}" != fullName
            )
                throw new SchemaException(
                    $"The type {Excerpt.Of(name)} is hidden by {Excerpt.Of(found[1..])}. Write {Excerpt.Of(fullName)}."
                );
        }
    }

    private Dictionary<string, Kind> TableOf(IEnumerable<FileDescriptorProto> files) =>
        files.SelectMany(SymbolsOf).DistinctBy(symbol => symbol.Name, StringComparer.Ordinal).ToDictionary(StringComparer.Ordinal);

    private List<(string Name, Kind Kind)> SymbolsOf(FileDescriptorProto file)
    {
        List<(string Name, Kind Kind)> symbols = [];
        var package = file
            .Package.Split('.', StringSplitOptions.RemoveEmptyEntries)
            .Aggregate("", (outer, part) => Add(outer, part, Kind.Package));
        AddScope(package, file.MessageType, file.EnumType, file.Extension.Select(field => field.Name));
        foreach (var service in file.Service)
            AddScope(Add(package, service.Name, Kind.Container), [], [], service.Method.Select(method => method.Name));
        return symbols;

        string Add(string scope, string name, Kind kind)
        {
            workBudget.Spend(WorkBudget.PartSteps + (2L * (scope.Length + name.Length)));
            symbols.Add(($"{scope}.{name}", kind));
            return symbols[^1].Name;
        }

        void AddScope(string scope, IList<DescriptorProto> messages, IList<EnumDescriptorProto> enums, IEnumerable<string> members)
        {
            foreach (var name in members.Concat(enums.SelectMany(type => type.Value).Select(value => value.Name)))
                Add(scope, name, Kind.Member);
            foreach (var type in enums)
                Add(scope, type.Name, Kind.Container);
            foreach (var type in messages)
            {
                var inner = type.Field.Concat(type.Extension).Select(field => field.Name).Concat(type.OneofDecl.Select(one => one.Name));
                AddScope(Add(scope, type.Name, Kind.Container), type.NestedType, type.EnumType, inner);
            }
        }
    }
}
