import java.lang.invoke.MethodType;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Collections;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;

/** Prints the two names by which the JVM looks for each native method in a jar: the short one, and the long one. */
public final class Natives {
    public static void main(String[] arguments) throws Exception {
        try (JarFile jar = new JarFile(arguments[0])) {
            for (JarEntry entry : Collections.list(jar.entries())) {
                String name = entry.getName();
                // The classes that protobuf generates are many, and plain Java.
                if (name.endsWith(".class") && !name.contains("/Protos")) {
                    print(name.substring(0, name.length() - ".class".length()));
                }
            }
        }
    }

    static void print(String path) throws ClassNotFoundException {
        Class<?> type = Class.forName(path.replace('/', '.'), false, Natives.class.getClassLoader());
        for (Method method : type.getDeclaredMethods()) {
            if (Modifier.isNative(method.getModifiers())) {
                String name = "Java_" + escape(path + "/" + method.getName());
                String signature = MethodType.methodType(void.class, method.getParameterTypes()).toMethodDescriptorString();
                System.out.println(name + " " + name + "__" + escape(signature.substring(1, signature.indexOf(')'))));
            }
        }
    }

    static String escape(String name) {
        return name.replace("_", "_1").replace(";", "_2").replace("[", "_3").replace("$", "_00024").replace('/', '_');
    }
}
